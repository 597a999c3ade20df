-- role_may_write: whether a role of the database may write to a topic, by the entries about it or else its policy.
--
-- Arguments: _topic, _auth_policy, _write_acl  its name and policy;
--            _role  often sql_role().
-- Returns:   what a node would say to a principal `role:NAME`.
-- Errors:    none.
-- Tables:    as acl_permits().
--
-- Nobody is above the policy here: an administrator who wants to write can change it.
CREATE OR REPLACE FUNCTION pgcursus.role_may_write(_topic text, _auth_policy text, _write_acl text[], _role name)
RETURNS boolean
LANGUAGE sql STABLE PARALLEL RESTRICTED
AS $$
  SELECT coalesce(pgcursus.acl_permits(_topic, 'write', _role),
                  _auth_policy IN ('open', 'deny_read')
                  OR (_auth_policy = 'acl' AND pgcursus.acl_names_role(_write_acl, _role)))
$$;
