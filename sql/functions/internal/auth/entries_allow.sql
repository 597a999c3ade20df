-- entries_allow: tests whether the ACL entries of a resource allow an ACL operation to a database role.
-- Tables:    acl_entries (read).
-- The rules are those of broker/auth/acls.c. Role NAME is the principal `User:role:NAME`. Host-specific entries do not
-- apply to SQL clients.
CREATE OR REPLACE FUNCTION pgcursus_internal.entries_allow(_type text, _name text, _operation text, _role name)
RETURNS boolean
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _implied_by CONSTANT text[] := CASE _operation WHEN 'describe' THEN '{read,write,delete,alter}'
                                                 WHEN 'describe_configs' THEN '{alter_configs}' END::text[];
BEGIN
  RETURN (SELECT coalesce(bool_and(e.permission = 'allow'), false)
            FROM matching_acl_entries(_type, _name) e
           WHERE e.host = '*' AND e.principal LIKE 'User:%'
             AND (e.operation IN ('all', _operation) OR (e.permission = 'allow' AND e.operation = ANY (_implied_by)))
             AND is_principal_of(substr(e.principal, 6), _role));
END
$$;
