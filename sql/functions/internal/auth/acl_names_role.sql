-- acl_names_role: whether a topic's list names a role.
--
-- Arguments: _acl   what read_acl and write_acl hold: principals of the protocol, `role:NAME`, and `*` for everybody;
--            _role  who asks.
-- Returns:   true for `*`, and for a role whose privileges _role has: itself, or one that it inherits from.
-- Errors:    none; roles that do not exist name nobody.
-- Tables:    pg_roles (read).
CREATE OR REPLACE FUNCTION pgcursus.acl_names_role(_acl text[], _role name)
RETURNS boolean
LANGUAGE sql STABLE PARALLEL RESTRICTED
AS $$
  SELECT '*' = ANY (_acl)
      OR EXISTS (SELECT
                   FROM unnest(_acl) AS a (principal)
                   JOIN pg_catalog.pg_roles r ON a.principal = 'role:' || r.rolname
                  WHERE pg_catalog.pg_has_role(_role, r.oid, 'USAGE'))
$$;
