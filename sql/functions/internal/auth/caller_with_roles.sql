-- caller_with_roles: returns the caller for work that is done on behalf of known roles, such as a table's owner.
CREATE OR REPLACE FUNCTION pgcursus_internal.caller_with_roles(_roles name[])
RETURNS pgcursus_internal.sql_caller
LANGUAGE sql IMMUTABLE
AS $$
  SELECT ROW(_roles, true)::pgcursus_internal.sql_caller
$$;
