-- commit_offset: commits a consumer group's offset in the caller's transaction.
--
-- Arguments: "group", topic, partition;
--            next_offset  the offset of the next record to read;
--            member, generation  identify a group member, which must be assigned the partition; if they are omitted,
--              the group must have no members.
-- Returns:   nothing. The offset takes effect when the caller commits.
-- Example:   SELECT pgcursus.commit_offset('billing', 'orders', partition => 0, next_offset => 120);
-- Errors:    undefined_object for an unknown topic; insufficient_privilege if the role may not read the topic;
--            invalid_parameter_value for an invalid partition, a topic that the group does not consume, or an offset
--            that is negative, below the committed offset or beyond the log end; object_in_use if the group has members
--            and the caller is not one; object_not_in_prerequisite_state if the member is fenced or not assigned the
--            partition; lock_not_available (READ COMMITTED) or serialization_failure (higher levels) on a concurrent
--            rebalance: retry the transaction.
-- Tables:    offset_commits (written), group_definitions (written on first use).
--
-- An unknown group is registered for the topic. A group for which a non-member has committed never expires. Members
-- cannot join or leave until the caller's transaction ends.
CREATE OR REPLACE FUNCTION pgcursus.commit_offset(
  "group" text, topic text, partition int, next_offset bigint, member text DEFAULT NULL,
  generation bigint DEFAULT NULL)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _topic             topic_definitions;
  _current           group_definitions;
  _fence             commit_fence;
  _error             jsonb;
  _is_read_committed CONSTANT boolean := current_setting('transaction_isolation') = 'read committed';
BEGIN
  PERFORM force_synchronous_commit();
  _topic := readable_topic(commit_offset.topic, coalesce(commit_offset.partition, -1));
  IF commit_offset.next_offset IS NULL OR commit_offset.next_offset < 0 THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = 'next_offset must not be negative';
  END IF;
  PERFORM check_group_name(commit_offset."group");
  IF (commit_offset.member IS NULL) <> (commit_offset.generation IS NULL) THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = 'member and generation must be specified together';
  END IF;

  -- Lock order: the row, then the advisory lock. Above READ COMMITTED the row must be locked, because the snapshot may
  -- predate the wait for the advisory lock.
  IF _is_read_committed THEN
    PERFORM FROM group_definitions g WHERE g.name = commit_offset."group" AND g.registered;
  ELSE
    PERFORM FROM group_definitions g
      WHERE g.name = commit_offset."group" AND (g.registered OR commit_offset.member IS NOT NULL)
        FOR SHARE;
  END IF;
  IF NOT FOUND AND commit_offset.member IS NULL THEN
    _current := lock_group(commit_offset."group");
    IF _current.registered IS NOT TRUE THEN
      PERFORM store_group(_current, commit_offset."group", 'topic', _topic.name, ARRAY[_topic.name], _in_sql => true);
    END IF;
  END IF;
  -- An ending transaction releases the row lock just before its advisory lock, so a caller that waited for the row must
  -- wait here too instead of failing. This cannot deadlock: holders of the advisory lock already have the row.
  IF NOT _is_read_committed THEN
    PERFORM pg_advisory_xact_lock_shared(group_lock_key(commit_offset."group"));
  ELSIF NOT pg_try_advisory_xact_lock_shared(group_lock_key(commit_offset."group")) THEN
    RAISE EXCEPTION USING ERRCODE = 'lock_not_available',
      MESSAGE = format('group "%s" is being rebalanced', commit_offset."group"),
      HINT = 'Retry the transaction.';
  END IF;

  IF commit_offset.member IS NULL THEN
    _fence := check_standalone_commit(commit_offset."group", _topic.name);
    IF _fence.code = 'topic_not_assigned_to_group' THEN
      PERFORM restore_group_topic(commit_offset."group", _topic.name);
      _fence := check_standalone_commit(commit_offset."group", _topic.name);
    END IF;
  ELSE
    _fence := check_commit_fence(commit_offset."group", _topic.name, commit_offset.member,
                                 commit_offset.generation, ARRAY[commit_offset.partition]);
  END IF;
  IF _fence.code IS NOT NULL THEN
    PERFORM fail_commit(commit_offset."group", _fence);
  ELSIF commit_offset.member IS NULL THEN
    PERFORM keep_group_for_sql(commit_offset."group");
  END IF;
  _error := apply_offset_commit(_fence, commit_offset."group", _topic.name,
                                  ARRAY[commit_offset.partition], ARRAY[commit_offset.next_offset]);
  IF _error IS NOT NULL THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = coalesce(_error #>> '{fields,reason}',
                         format('offset %s is beyond the end of partition %s of topic "%s" (log end offset %s)',
                                commit_offset.next_offset, commit_offset.partition, _topic.name,
                                _error #>> '{fields,latest}'));
  END IF;
END
$$;
