-- role_may_write: tests whether a database role may write to a topic, by its ACL entries or else its auth_policy.
--
-- Tables:    as acl_permits().
--
-- The result is the same as a broker's decision for the principal `role:NAME`. Administrators are not exempt from the
-- policy.
CREATE OR REPLACE FUNCTION pgcursus_internal.role_may_write(_topic text, _auth_policy text, _write_acl text[], _role name)
RETURNS boolean
LANGUAGE sql STABLE PARALLEL RESTRICTED
AS $$
  SELECT coalesce(pgcursus_internal.acl_permits(_topic, 'write', _role),
                  _auth_policy IN ('open', 'deny_read')
                  OR (_auth_policy = 'acl' AND pgcursus_internal.acl_names_role(_write_acl, _role)))
$$;
