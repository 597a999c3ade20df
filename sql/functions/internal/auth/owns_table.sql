-- owns_table: tests whether the role that a ticket proves has the privileges of a table's owner, as DDL on it requires.
-- Errors:    as verified_caller().
-- Tables:    pg_class (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.owns_table(_ticket text, _table regclass)
RETURNS boolean
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  PERFORM verified_caller(_ticket);
  RETURN EXISTS (SELECT FROM pg_class c WHERE c.oid = _table AND pg_has_role(substr(_ticket, 65), c.relowner, 'USAGE'));
END
$$;
