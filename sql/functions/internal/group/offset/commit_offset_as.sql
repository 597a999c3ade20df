-- commit_offset_as: implements commit_offset() for the role that _ticket proves; see verified_caller().
CREATE OR REPLACE FUNCTION pgcursus_internal.commit_offset_as(
  _ticket text, "group" text, topic text, partition int, next_offset bigint, member text, generation bigint)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _caller            CONSTANT pgcursus_internal.sql_caller := verified_caller(_ticket);
  _topic             pgcursus_internal.topic_definitions;
  _current           pgcursus_internal.group_definitions;
  _fence             pgcursus_internal.commit_fence;
  _error             pg_catalog.jsonb;
  _is_read_committed CONSTANT boolean := current_setting('transaction_isolation') = 'read committed';
BEGIN
  PERFORM force_synchronous_commit();
  _topic := readable_topic(_caller, 'commit_offsets', commit_offset_as.topic, coalesce(commit_offset_as.partition, -1));
  IF commit_offset_as.next_offset IS NULL OR commit_offset_as.next_offset < 0 THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = 'next_offset must not be negative';
  END IF;
  PERFORM check_group_name(commit_offset_as."group");
  PERFORM authorize(_caller, 'commit_offsets', 'group', commit_offset_as."group");
  IF (commit_offset_as.member IS NULL) <> (commit_offset_as.generation IS NULL) THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = 'member and generation must be specified together';
  END IF;

  -- Lock order: the row, then the advisory lock. Above READ COMMITTED the row must be locked, because the snapshot may
  -- predate the wait for the advisory lock.
  IF _is_read_committed THEN
    PERFORM FROM group_definitions g WHERE g.name = commit_offset_as."group" AND g.registered;
  ELSE
    PERFORM FROM group_definitions g
      WHERE g.name = commit_offset_as."group" AND (g.registered OR commit_offset_as.member IS NOT NULL)
        FOR SHARE;
  END IF;
  IF NOT FOUND AND commit_offset_as.member IS NULL THEN
    _current := lock_group(commit_offset_as."group");
    IF _current.registered IS NOT TRUE THEN
      PERFORM store_group(_current, commit_offset_as."group", 'topic', _topic.name, ARRAY[_topic.name], _in_sql => true);
    END IF;
  END IF;
  -- An ending transaction releases the row lock just before its advisory lock, so a caller that waited for the row must
  -- wait here too instead of failing. This cannot deadlock: holders of the advisory lock already have the row.
  IF NOT _is_read_committed THEN
    PERFORM pg_advisory_xact_lock_shared(group_lock_key(commit_offset_as."group"));
  ELSIF NOT pg_try_advisory_xact_lock_shared(group_lock_key(commit_offset_as."group")) THEN
    RAISE EXCEPTION USING ERRCODE = 'lock_not_available',
      MESSAGE = format('group "%s" is being rebalanced', commit_offset_as."group"),
      HINT = 'Retry the transaction.';
  END IF;

  IF commit_offset_as.member IS NULL THEN
    _fence := check_standalone_commit(commit_offset_as."group", _topic.name);
    IF _fence.code = 'group_not_found' THEN
      RAISE EXCEPTION USING ERRCODE = 'lock_not_available',
        MESSAGE = format('group "%s" was deleted concurrently', commit_offset_as."group"),
        HINT = 'Retry the transaction.';
    ELSIF _fence.code = 'topic_not_assigned_to_group' THEN
      PERFORM restore_group_topic(commit_offset_as."group", _topic.name);
      _fence := check_standalone_commit(commit_offset_as."group", _topic.name);
    END IF;
  ELSE
    _fence := check_commit_fence(commit_offset_as."group", _topic.name, commit_offset_as.member,
                                 commit_offset_as.generation, ARRAY[commit_offset_as.partition]);
  END IF;
  IF _fence.code IS NOT NULL THEN
    PERFORM fail_commit(commit_offset_as."group", _fence);
  ELSIF commit_offset_as.member IS NULL THEN
    PERFORM keep_group_for_sql(commit_offset_as."group");
  END IF;
  _error := apply_offset_commit(_fence, commit_offset_as."group", _topic.name,
                                  ARRAY[commit_offset_as.partition], ARRAY[commit_offset_as.next_offset]);
  IF _error IS NOT NULL THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = coalesce(_error #>> '{fields,reason}',
                         format('offset %s is beyond the end of partition %s of topic "%s" (log end offset %s)',
                                commit_offset_as.next_offset, commit_offset_as.partition, _topic.name,
                                _error #>> '{fields,latest}'));
  END IF;
END
$$;
