-- may_read_records: tests whether a role has the privilege that GRANT gives to readers. Topics may restrict it further.
CREATE OR REPLACE FUNCTION pgcursus_internal.may_read_records(_role name)
RETURNS boolean
LANGUAGE sql STABLE
AS $$
  SELECT has_function_privilege(_role, 'pgcursus.read(text, int, bigint, int, text)'::regprocedure, 'EXECUTE')
$$;
