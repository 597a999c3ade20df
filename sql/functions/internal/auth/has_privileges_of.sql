-- has_privileges_of: tests whether all roles of a caller have the privileges of a role.
CREATE OR REPLACE FUNCTION pgcursus_internal.has_privileges_of(_caller pgcursus_internal.sql_caller, _role name)
RETURNS boolean
LANGUAGE sql STABLE
AS $$
  SELECT bool_and(pg_has_role(r, _role, 'USAGE')) FROM unnest(_caller.roles) r
$$;
