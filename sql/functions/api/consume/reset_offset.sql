-- reset_offset: resets a consumer group's committed offsets, backward or forward.
--
-- Arguments: "group", topic;
--            partition  NULL: all partitions;
--            target     an offset, 'earliest', 'latest', or an append time in the session's time zone ('2026-03-01
--              14:00', '14:00' for today, '2 hours ago'); or '+N' or '-N', which shifts each committed offset, at most to
--              the start or the end of its partition;
--            force      remove the group's members first; they resume at the new offset when they rejoin;
--            preview    return the result without changing anything;
--            create_group  create the group if it does not exist, and add the topic if it does not consume it. A work
--              queue gets no further topics.
-- Returns:   one row per partition, in order, with the old and the new offset, and the numbers of offsets that are
--            replayed and skipped. A work queue can have both, because it settles jobs in any order.
-- Example:   SELECT * FROM pgcursus.reset_offset('billing', 'orders', NULL, '14:00', preview => true);
-- Errors:    undefined_object for an unknown topic or group; object_in_use if the group has members;
--            invalid_parameter_value for an unknown partition, a topic that the group does not consume, an offset
--            out of range, or a shift in a partition that has records but no committed offset;
--            serialization_failure if create_group meets a concurrent change of a topic;
--            invalid_datetime_format for an unrecognized target; object_not_in_prerequisite_state above
--            READ COMMITTED; feature_not_supported for a work queue and an offset that is only in remote storage.
-- Tables:    group_definitions, group_members, offset_commits, queue_positions, queue_deliveries (written),
--            topic_definitions, partition_states, record_batches (read).
--
-- For administrators; not granted by default. It starts a new generation, which fences commits based on the old offset.
-- A deleted group that had offsets for the topic is registered again.
CREATE OR REPLACE FUNCTION pgcursus.reset_offset(
  "group" text, topic text, partition int, target text, force boolean DEFAULT false,
  preview boolean DEFAULT false, create_group boolean DEFAULT false)
RETURNS SETOF pgcursus.offset_reset
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _group   group_definitions;
  _topic   topic_definitions;
  _reset   offset_reset;
  _offset  bigint;
  _shift   bigint;
  _is_new  boolean;  -- the topic is added to the group
  _time    timestamptz;
  _pending int8multirange;  -- the offsets that the group has yet to process
BEGIN
  IF current_setting('transaction_isolation') <> 'read committed' THEN
    RAISE EXCEPTION USING ERRCODE = 'object_not_in_prerequisite_state',
      MESSAGE = 'reset_offset() requires isolation level READ COMMITTED',
      HINT = 'An older snapshot would not show the latest commits.';
  END IF;
  IF reset_offset.target ~ '^[0-9]{1,18}$' THEN
    _offset := reset_offset.target::bigint;
  ELSIF reset_offset.target ~ '^[+-][0-9]{1,18}$' THEN
    _shift := reset_offset.target::bigint;
  ELSIF reset_offset.target ~ '^[0-9]{1,2}:[0-9]{2}(:[0-9]{2})?$' THEN
    _time := (current_date + reset_offset.target::time)::timestamptz;
  ELSIF reset_offset.target COLLATE "C" ~* ' ago$' THEN
    _time := now() + reset_offset.target::interval;
  ELSIF reset_offset.target IS NULL THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value', MESSAGE = 'target must not be null';
  ELSIF reset_offset.target NOT IN ('earliest', 'latest') THEN
    _time := reset_offset.target::timestamptz;
  END IF;

  IF NOT reset_offset.preview THEN
    PERFORM restore_group_topic(reset_offset."group", reset_offset.topic);
    PERFORM lock_group(reset_offset."group");
  END IF;
  -- Read after the lock, because another session may have created the group in the meantime.
  SELECT g.* INTO _group FROM group_definitions g WHERE g.name = reset_offset."group" AND g.registered;
  PERFORM FROM batch_storage_guard;
  _topic := topic_with_partition(reset_offset.topic, reset_offset.partition);
  _is_new := reset_offset.create_group
             AND (_group.registered IS NOT TRUE OR (_group.selector <> 'queue' AND _topic.name <> ALL (_group.topics)));
  IF _is_new THEN
    IF coalesce(octet_length(reset_offset."group"), 0) NOT BETWEEN 1 AND 249 THEN
      RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
        MESSAGE = format('invalid group name "%s": expected 1 to 249 bytes', left(reset_offset."group", 249));
    END IF;
  ELSIF _group.registered IS NOT TRUE THEN
    RAISE EXCEPTION USING ERRCODE = 'undefined_object',
      MESSAGE = format('group "%s" does not exist', reset_offset."group");
  ELSIF _topic.name <> ALL (_group.topics) THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('group "%s" does not consume topic "%s"', _group.name, _topic.name);
  END IF;
  IF NOT reset_offset.preview THEN
    IF reset_offset.force THEN
      DELETE FROM group_members m WHERE m.group_id = _group.group_id;
    ELSIF EXISTS (SELECT FROM group_members m WHERE m.group_id = _group.group_id) THEN
      RAISE EXCEPTION USING ERRCODE = 'object_in_use',
        MESSAGE = format('group "%s" has active members', _group.name),
        HINT = 'Stop its consumers first, or use force to make them rejoin.';
    END IF;
    IF _is_new THEN
      _group := add_group_topics(reset_offset."group", ARRAY[_topic.name]);
      IF _group.name IS NULL THEN
        RAISE EXCEPTION USING ERRCODE = 'serialization_failure',
          MESSAGE = format('a topic of group "%s" is being changed concurrently', reset_offset."group");
      END IF;
    END IF;
    PERFORM rebalance_group(_group.name);
    -- Retention and compaction cannot see the new offsets until the commit. This keeps them out of the partitions.
    PERFORM FROM partition_states p
      WHERE p.log_id = _topic.log_id AND p.partition = coalesce(reset_offset.partition, p.partition)
      ORDER BY p.partition
        FOR SHARE;
  END IF;

  FOR _reset IN
    SELECT p.partition,
           CASE _group.selector WHEN 'queue' THEN queue_start(_group.group_id, p.log_id, p.partition)
                                ELSE committed_offset(_group.group_id, p.log_id, p.partition) END,
           NULL::bigint, CASE _group.selector WHEN 'queue' THEN p.earliest_offset ELSE p.log_start_offset END,
           high_watermark(p.log_id, p.partition), NULL::bigint, NULL::bigint
      FROM partition_states p
     WHERE p.log_id = _topic.log_id
       AND p.partition = coalesce(reset_offset.partition, p.partition)
     ORDER BY p.partition
  LOOP
    IF _shift IS NOT NULL AND _reset.committed IS NULL AND _reset.earliest_offset < _reset.end_offset THEN
      RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
        MESSAGE = format('group "%s" has no committed offset to shift in partition %s of topic "%s"',
                         reset_offset."group", _reset.partition, _topic.name),
        HINT = 'Set an offset first, or select another partition.';
    END IF;
    _reset.next_offset := CASE
      WHEN _shift IS NOT NULL
        THEN least(greatest(_reset.committed::numeric + _shift, _reset.earliest_offset), _reset.end_offset)::bigint
      WHEN reset_offset.target = 'earliest' THEN _reset.earliest_offset
      WHEN reset_offset.target = 'latest' THEN _reset.end_offset
      WHEN _time IS NOT NULL THEN offset_appended_at(_topic.log_id, _reset.partition,
                                                     _reset.earliest_offset, _reset.end_offset, _time)
      ELSE _offset END;
    IF _group.selector = 'queue' AND (_offset IS NOT NULL OR _time IS NOT NULL) THEN
      PERFORM fail_offloaded(p.log_id, p.partition, w.wanted, 'A work queue can start only at a local offset.')
         FROM partition_states p,
              coalesce(_offset, offset_appended_at(p.log_id, p.partition, p.log_start_offset, _reset.end_offset, _time)) w (wanted)
        WHERE p.log_id = _topic.log_id AND p.partition = _reset.partition
          AND w.wanted >= p.log_start_offset AND w.wanted < p.earliest_offset;
    END IF;
    IF _reset.next_offset NOT BETWEEN _reset.earliest_offset AND _reset.end_offset THEN
      RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
        MESSAGE = format('offset %s is out of range for partition %s of topic "%s" (%s to %s)', _offset,
                         _reset.partition, _topic.name, _reset.earliest_offset, _reset.end_offset);
    END IF;
    IF _reset.committed IS NOT NULL THEN
      _pending := CASE _group.selector WHEN 'queue' THEN unsettled_offsets(_group.group_id, _topic.log_id, _reset.partition)
                                       ELSE int8multirange(int8range(_reset.committed, NULL)) END;
      _reset.replayed := count_offsets(int8multirange(int8range(_reset.next_offset, _reset.end_offset)) - _pending);
      _reset.skipped := count_offsets(int8multirange(int8range(_reset.earliest_offset, _reset.next_offset)) * _pending);
    END IF;
    IF NOT reset_offset.preview THEN
      IF _group.selector = 'queue' THEN
        PERFORM reset_queue_partition(_group.group_id, _topic.log_id, _reset.partition, _reset.next_offset);
      ELSE
        PERFORM store_offsets(_group.group_id, ARRAY[_topic.log_id], ARRAY[_reset.partition], ARRAY[_reset.next_offset],
                              _may_rewind => true);
      END IF;
      PERFORM audit('reset_offset', 'group', _group.name,
                    to_jsonb(_reset) || jsonb_build_object('topic', _topic.name, 'force', reset_offset.force));
    END IF;
    RETURN NEXT _reset;
  END LOOP;
END
$$;
