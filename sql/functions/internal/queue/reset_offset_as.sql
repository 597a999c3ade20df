-- reset_offset_as: implements reset_offset() for the role that _ticket proves; see authorize_administrator().
CREATE OR REPLACE FUNCTION pgcursus_internal.reset_offset_as(
  _ticket text, "group" text, topic text, partition int, target text, force boolean, preview boolean,
  create_group boolean)
RETURNS SETOF pgcursus.offset_reset
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _group   pgcursus_internal.group_definitions;
  _topic   pgcursus_internal.topic_definitions;
  _reset   pgcursus.offset_reset;
  _offset  bigint;
  _shift   bigint;
  _is_new  boolean;  -- the topic is added to the group
  _time    pg_catalog.timestamptz;
  _pending pg_catalog.int8multirange;  -- the offsets that the group has yet to process
BEGIN
  PERFORM authorize_administrator(_ticket, 'pgcursus.reset_offset');
  IF current_setting('transaction_isolation') <> 'read committed' THEN
    RAISE EXCEPTION USING ERRCODE = 'object_not_in_prerequisite_state',
      MESSAGE = 'reset_offset() requires isolation level READ COMMITTED',
      HINT = 'An older snapshot would not show the latest commits.';
  END IF;
  IF reset_offset_as.target ~ '^[0-9]{1,18}$' THEN
    _offset := reset_offset_as.target::bigint;
  ELSIF reset_offset_as.target ~ '^[+-][0-9]{1,18}$' THEN
    _shift := reset_offset_as.target::bigint;
  ELSIF reset_offset_as.target ~ '^[0-9]{1,2}:[0-9]{2}(:[0-9]{2})?$' THEN
    _time := (current_date + reset_offset_as.target::time)::timestamptz;
  ELSIF reset_offset_as.target COLLATE "C" ~* ' ago$' THEN
    _time := now() + reset_offset_as.target::interval;
  ELSIF reset_offset_as.target IS NULL THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value', MESSAGE = 'target must not be null';
  ELSIF reset_offset_as.target NOT IN ('earliest', 'latest') THEN
    _time := reset_offset_as.target::timestamptz;
  END IF;

  IF NOT reset_offset_as.preview THEN
    PERFORM restore_group_topic(reset_offset_as."group", reset_offset_as.topic);
    PERFORM lock_group(reset_offset_as."group");
  END IF;
  -- Read after the lock, because another session may have created the group in the meantime.
  SELECT g.* INTO _group FROM group_definitions g WHERE g.name = reset_offset_as."group" AND g.registered;
  PERFORM FROM batch_storage_guard;
  _topic := topic_with_partition(reset_offset_as.topic, reset_offset_as.partition);
  _is_new := reset_offset_as.create_group
             AND (_group.registered IS NOT TRUE OR (_group.selector <> 'queue' AND _topic.name <> ALL (_group.topics)));
  IF _is_new THEN
    IF coalesce(octet_length(reset_offset_as."group"), 0) NOT BETWEEN 1 AND 249 THEN
      RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
        MESSAGE = format('invalid group name "%s": expected 1 to 249 bytes', left(reset_offset_as."group", 249));
    END IF;
  ELSIF _group.registered IS NOT TRUE THEN
    RAISE EXCEPTION USING ERRCODE = 'undefined_object',
      MESSAGE = format('group "%s" does not exist', reset_offset_as."group");
  ELSIF _topic.name <> ALL (_group.topics) THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('group "%s" does not consume topic "%s"', _group.name, _topic.name);
  END IF;
  IF NOT reset_offset_as.preview THEN
    IF reset_offset_as.force THEN
      DELETE FROM group_members m WHERE m.group_id = _group.group_id;
    ELSIF EXISTS (SELECT FROM group_members m WHERE m.group_id = _group.group_id) THEN
      RAISE EXCEPTION USING ERRCODE = 'object_in_use',
        MESSAGE = format('group "%s" has active members', _group.name),
        HINT = 'Stop its consumers first, or use force to make them rejoin.';
    END IF;
    IF _is_new THEN
      _group := add_group_topics(reset_offset_as."group", ARRAY[_topic.name]);
      IF _group.name IS NULL THEN
        RAISE EXCEPTION USING ERRCODE = 'serialization_failure',
          MESSAGE = format('a topic of group "%s" is being changed concurrently', reset_offset_as."group");
      END IF;
    END IF;
    PERFORM rebalance_group(_group.name);
    -- Retention and compaction cannot see the new offsets until the commit. This keeps them out of the partitions.
    PERFORM FROM partition_states p
      WHERE p.log_id = _topic.log_id AND p.partition = coalesce(reset_offset_as.partition, p.partition)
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
       AND p.partition = coalesce(reset_offset_as.partition, p.partition)
     ORDER BY p.partition
  LOOP
    IF _shift IS NOT NULL AND _reset.committed IS NULL AND _reset.earliest_offset < _reset.end_offset THEN
      RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
        MESSAGE = format('group "%s" has no committed offset to shift in partition %s of topic "%s"',
                         reset_offset_as."group", _reset.partition, _topic.name),
        HINT = 'Set an offset first, or select another partition.';
    END IF;
    _reset.next_offset := CASE
      WHEN _shift IS NOT NULL
        THEN least(greatest(_reset.committed::numeric + _shift, _reset.earliest_offset), _reset.end_offset)::bigint
      WHEN reset_offset_as.target = 'earliest' THEN _reset.earliest_offset
      WHEN reset_offset_as.target = 'latest' THEN _reset.end_offset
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
    IF _group.selector <> 'queue' AND _group.kept_until = 'infinity' AND EXISTS (
         SELECT FROM partition_states p
          WHERE p.log_id = _topic.log_id AND p.partition = _reset.partition
            AND _reset.next_offset BETWEEN p.remote_start_offset AND p.earliest_offset - 1) THEN
      RAISE WARNING 'offset % of partition % of topic "%" is only in remote storage', _reset.next_offset, _reset.partition, _topic.name
        USING HINT = 'consume() and sink connectors cannot read it, and the partition is not offloaded further until the group moves on.';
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
    IF NOT reset_offset_as.preview THEN
      IF _group.selector = 'queue' THEN
        PERFORM reset_queue_partition(_group.group_id, _topic.log_id, _reset.partition, _reset.next_offset);
      ELSE
        PERFORM store_offsets(_group.group_id, ARRAY[_topic.log_id], ARRAY[_reset.partition], ARRAY[_reset.next_offset],
                              _may_rewind => true);
      END IF;
      PERFORM audit('reset_offset', 'group', _group.name,
                    to_jsonb(_reset) || jsonb_build_object('topic', _topic.name, 'force', reset_offset_as.force));
    END IF;
    RETURN NEXT _reset;
  END LOOP;
END
$$;
