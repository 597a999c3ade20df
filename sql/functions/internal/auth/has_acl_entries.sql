-- has_acl_entries: tests whether any ACL entry matches a topic. If so, its auth_policy does not apply.
--
-- Tables:    acl_entries (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.has_acl_entries(_topic text)
RETURNS boolean
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN EXISTS (SELECT FROM pgcursus_internal.matching_acl_entries('topic', _topic));
END
$$;
