-- acl_names_role: tests whether a topic's read_acl or write_acl includes a database role.
--
-- Returns:   true if the list contains `*`, or `role:NAME` for _role or a role from which it inherits.
-- Tables:    pg_roles (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.acl_names_role(_acl text[], _role name)
RETURNS boolean
LANGUAGE sql STABLE PARALLEL RESTRICTED
AS $$
  SELECT '*' = ANY (_acl)
      OR EXISTS (SELECT
                   FROM unnest(_acl) AS a (principal)
                   JOIN pg_catalog.pg_roles r ON a.principal = 'role:' || r.rolname
                  WHERE pg_catalog.pg_has_role(_role, r.oid, 'USAGE'))
$$;
