-- readable_topic: returns the definition of a topic that the calling role may read.
--
-- Errors:    as topic_with_partition() and check_storage_snapshot(); insufficient_privilege unless sql_may_read().
-- Tables:    topic_definitions, batch_storage_guard (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.readable_topic(_topic text, _partition int)
RETURNS pgcursus_internal.topic_definitions
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _found topic_definitions := topic_with_partition(_topic, _partition);
BEGIN
  IF NOT sql_may_read(_found.name, _found.auth_policy, _found.read_acl) THEN
    RAISE EXCEPTION USING ERRCODE = 'insufficient_privilege',
      MESSAGE = format('the %s of topic "%s" denies read access to role "%s"',
                       CASE WHEN acl_permits(_found.name, 'read', sql_role()) IS NULL
                            THEN 'auth_policy ' || _found.auth_policy ELSE 'ACL' END, _found.name, sql_role()),
      HINT = CASE
               WHEN acl_permits(_found.name, 'read', sql_role()) IS NOT NULL THEN
                 format('Add an ACL entry for principal "User:role:%s" with kafka-acls or add_acl_entry().', sql_role())
               WHEN _found.auth_policy = 'acl' THEN format('Add "role:%s" to the topic''s read_acl.', sql_role())
               ELSE 'The policy applies to all roles. An administrator can change it.' END;
  END IF;
  PERFORM FROM batch_storage_guard;
  RETURN _found;
END
$$;
