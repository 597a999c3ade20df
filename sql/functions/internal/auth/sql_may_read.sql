-- sql_may_read: tests whether the calling role may read a topic, by its ACL entries or else its auth_policy.
--
-- Tables:    as acl_permits().
--
-- The result is the same as a broker's decision for the principal `role:NAME`, but members of the schema's owner role
-- may read everything. Every function and view that exposes records calls it. GRANT separately controls access to those
-- objects.
CREATE OR REPLACE FUNCTION pgcursus_internal.sql_may_read(_topic text, _auth_policy text, _read_acl text[])
RETURNS boolean
LANGUAGE plpgsql STABLE SECURITY DEFINER PARALLEL RESTRICTED
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  RETURN pg_has_role(sql_role(), current_user, 'USAGE')
      OR coalesce(acl_permits(_topic, 'read', sql_role()),
                  _auth_policy IN ('open', 'deny_write')
                  OR (_auth_policy = 'acl' AND acl_names_role(_read_acl, sql_role())));
END
$$;
