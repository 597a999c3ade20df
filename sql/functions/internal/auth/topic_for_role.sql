-- topic_for_role: returns the definition of a topic to which a role may write.
--
-- Errors:    as topic_with_partition() and fail_importing(); insufficient_privilege unless role_may_write().
-- Tables:    topic_definitions, acl_entries, cluster_settings (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.topic_for_role(_topic text, _partition int, _role name)
RETURNS pgcursus_internal.topic_definitions
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _found topic_definitions := topic_with_partition(_topic, _partition);
BEGIN
  IF _found.is_importing THEN
    PERFORM fail_importing(_found.name);
  END IF;
  IF _found.auth_policy = 'open' AND NOT EXISTS (SELECT FROM acl_entries)
     AND NOT (SELECT s.requires_acls FROM cluster_settings s) THEN
    RETURN _found;  -- the common case; saves the ACL query
  END IF;
  IF NOT role_may_write(_found.name, _found.auth_policy, _found.write_acl, _role) THEN
    RAISE EXCEPTION USING ERRCODE = 'insufficient_privilege',
      MESSAGE = format('the %s of topic "%s" denies write access to role "%s"',
                       CASE WHEN acl_permits(_found.name, 'write', _role) IS NULL
                            THEN 'auth_policy ' || _found.auth_policy ELSE 'ACL' END, _found.name, _role),
      HINT = CASE
               WHEN acl_permits(_found.name, 'write', _role) IS NOT NULL THEN
                 format('Add an ACL entry for principal "User:role:%s" with kafka-acls or add_acl_entry().', _role)
               WHEN _found.auth_policy = 'acl' THEN format('Add "role:%s" to the topic''s write_acl.', _role)
               ELSE 'The policy applies to all roles. An administrator can change it.' END;
  END IF;
  RETURN _found;
END
$$;
