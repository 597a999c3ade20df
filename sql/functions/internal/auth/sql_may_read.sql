-- sql_may_read: whether the calling session may read a topic, by the entries about it or else its policy.
--
-- Arguments: _topic, _auth_policy, _read_acl  its name and policy.
-- Returns:   what a node would say to a principal `role:NAME`, NAME being sql_role(). Members of the schema's owner
--            may read everything.
-- Errors:    none.
-- Tables:    as acl_permits().
--
-- Everything that shows records to SQL users asks here, and what writes them asks role_may_write(). Whether the session
-- may use that function or view at all is the business of GRANT.
CREATE OR REPLACE FUNCTION pgcursus.sql_may_read(_topic text, _auth_policy text, _read_acl text[])
RETURNS boolean
LANGUAGE plpgsql STABLE SECURITY DEFINER PARALLEL RESTRICTED
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  RETURN pg_has_role(sql_role(), current_user, 'USAGE')
      OR coalesce(acl_permits(_topic, 'read', sql_role()),
                  _auth_policy IN ('open', 'deny_write')
                  OR (_auth_policy = 'acl' AND acl_names_role(_read_acl, sql_role())));
END
$$;
