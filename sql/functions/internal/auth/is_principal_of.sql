-- is_principal_of: tests whether a name in an ACL stands for a database role.
-- Returns:   true for `*`, and for `role:NAME` if NAME is _role or a role from which it inherits.
-- There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.is_principal_of(_name text, _role name)
RETURNS boolean
LANGUAGE sql STABLE
AS $$
  SELECT _name = '*'
      OR (CASE WHEN _name LIKE 'role:_%' AND octet_length(_name) <= 68  -- to_regrole() would truncate a longer one
               THEN pg_has_role(_role, to_regrole(quote_ident(substr(_name, 6)))::oid, 'USAGE') END) IS TRUE
$$;
