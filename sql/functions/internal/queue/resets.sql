-- Resetting the offsets of a group or a queue.
--
-- Problem
--   A reset repeats or skips records, and revokes the leases of a queue's running jobs. The operator must know how many
--   beforehand. The workers of a queue need not be members, so a group without members can still be in use.
--
-- Design
--   reset_offset_as() computes the new offsets and their effect in one loop, and a preview only leaves out the writes.
--   alter_queue_offsets() serves Kafka's requests, which have neither a preview nor force. Both replace a queue's position
--   with move_queue().
--
-- Invariants
--   * A reset holds the group's lock exclusively, so no worker is acquiring or acknowledging.
--   * Only a reset with force removes a member or revokes a worker's lease. As in Kafka, alter_queue_offsets() revokes the leases
--     of share consumers that have left.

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
  _group    pgcursus_internal.group_definitions;
  _restored pgcursus_internal.group_definitions;
  _topic    pgcursus_internal.topic_definitions;
  _reset    pgcursus.offset_reset;
  _offset   bigint;
  _shift    bigint;
  _is_new   boolean;  -- the topic is added to the group
  _time     pg_catalog.timestamptz;
  _from     bigint;   -- the group has processed the offsets below it
  _is_full  boolean;  -- the queue runs all jobs that it still has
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
  IF reset_offset_as.preview AND (_group.registered AND _topic.name = ANY (_group.topics)) IS NOT TRUE THEN
    SELECT g.* INTO _restored FROM restorable_group(reset_offset_as."group", _topic.name) g;
    IF FOUND THEN  -- as restore_group_topic() would leave it
      _group := _restored;
      _group.group_id := CASE WHEN _restored.registered THEN _restored.group_id END;
      _group.registered := true;
      _group.topics := ARRAY[_topic.name];
    END IF;
  END IF;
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
           high_watermark(p.log_id, p.partition), NULL::bigint, NULL::bigint, 0::bigint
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
    _is_full := _reset.next_offset = _reset.earliest_offset AND reset_offset_as.target <> 'latest';
    _from := coalesce(_reset.committed, resume_offset(_group.name, _topic.log_id, _reset.partition));
    IF _group.selector = 'queue' AND _reset.committed IS NOT NULL THEN
      SELECT c.* INTO _reset.replayed, _reset.skipped, _reset.running FROM count_reset_jobs(_group.group_id, _topic.log_id, _reset, _is_full) c;
    ELSIF _from IS NOT NULL THEN  -- otherwise, where the group would have started is unknown
      _reset.replayed := greatest(least(_from, _reset.end_offset) - _reset.next_offset, 0);
      _reset.skipped := greatest(_reset.next_offset - greatest(_from, _reset.earliest_offset), 0);
    END IF;
    IF _reset.running > 0 AND NOT reset_offset_as.preview AND reset_offset_as.force IS NOT TRUE THEN
      RAISE EXCEPTION USING ERRCODE = 'object_in_use',
        MESSAGE = format('queue "%s" has %s in partition %s of topic "%s"', _group.name, counted(_reset.running, 'running job'),
                         _reset.partition, _topic.name),
        HINT = 'Pause the queue and let its jobs finish, or use force to interrupt them.';
    END IF;
    IF NOT reset_offset_as.preview THEN
      IF _group.selector = 'queue' THEN
        PERFORM move_queue(_group.group_id, _topic.log_id, _reset.partition, _reset.next_offset, _keeps_copies => _is_full);
      ELSE
        PERFORM store_offsets(_group.group_id, ARRAY[_topic.log_id], ARRAY[_reset.partition], ARRAY[_reset.next_offset],
                              _may_rewind => true);
      END IF;
      PERFORM audit('reset_offset', 'group', _group.name,
                    to_jsonb(_reset) || jsonb_build_object('topic', _topic.name, 'force', reset_offset_as.force));
    END IF;
    RETURN NEXT _reset;
  END LOOP;
  PERFORM settle_rewound_jobs(_group, _topic) WHERE _group.selector = 'queue' AND NOT reset_offset_as.preview;
END
$$;

-- alter_queue_offsets: sets or deletes the start offsets of a queue without members, whose workers are running no job.
--
-- Arguments: _topics, _partitions, _offsets  parallel arrays; a NULL partition removes the topic from the queue;
--            _may_create  whether to create the queue if there is no group of this name.
-- Returns:   the 1-based index of each failed element, with topic_not_found, partition_not_found or
--            offset_out_of_range.
-- Errors:    PC001 group_not_found {group}, group_in_use {group, reason}; as check_group_empty(), and check_no_workers()
--            for a removed topic;
--            serialization_failure: try again.
-- Tables:    group_definitions, queue_positions, queue_deliveries (written), group_members, partition_states (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.alter_queue_offsets(
  _group text, _topics text[], _partitions int[], _offsets bigint[], _may_create boolean)
RETURNS TABLE (ordinal int, error_code text)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _g       pgcursus_internal.group_definitions;
  _request pg_catalog.record;
BEGIN
  PERFORM FROM topic_definitions t WHERE t.name = ANY (_topics) ORDER BY t.name FOR SHARE;
  _g := lock_group(_group);
  IF _may_create AND _g.registered IS NOT TRUE THEN
    _g := ensure_queue(_group, '{}');
  END IF;
  IF _g.registered IS NOT TRUE OR _g.selector <> 'queue' THEN
    PERFORM raise_error('group_not_found', jsonb_build_object('group', _group));
  END IF;
  PERFORM check_group_empty(_g);
  PERFORM check_no_workers(_g, ARRAY(SELECT a.topic FROM unnest(_topics, _partitions) AS a (topic, partition) WHERE a.partition IS NULL));
  PERFORM  -- as in reset_offset()
     FROM unnest(_topics, _partitions) AS a (topic, partition)
     JOIN topic_definitions t ON t.name = a.topic
     JOIN partition_states p ON p.log_id = t.log_id AND p.partition = a.partition
    ORDER BY p.log_id, p.partition
      FOR SHARE OF p;
  FOR _request IN
    SELECT a.ordinal, a.topic, a.partition, a.next_offset, t.log_id, t.partition_count, p.earliest_offset,
           a.next_offset < p.earliest_offset AND p.remote_start_offset IS NOT NULL AS is_offloaded,
           partition_end(t.log_id, a.partition) AS end_offset
      FROM unnest(_topics, _partitions, _offsets) WITH ORDINALITY AS a (topic, partition, next_offset, ordinal)
      LEFT JOIN topic_definitions t ON t.name = a.topic AND (a.partition IS NOT NULL OR t.name = ANY (_g.topics))
      LEFT JOIN partition_states p ON p.log_id = t.log_id AND p.partition = a.partition
     ORDER BY a.ordinal
  LOOP
    ordinal := _request.ordinal::int;
    error_code := CASE WHEN _request.log_id IS NULL THEN 'topic_not_found'
                    WHEN _request.partition IS NULL THEN NULL
                    WHEN _request.earliest_offset IS NULL THEN 'partition_not_found'
                    WHEN _request.next_offset NOT BETWEEN 0 AND _request.end_offset OR _request.is_offloaded
                    THEN 'offset_out_of_range' END;
    IF error_code IS NOT NULL THEN
      RETURN NEXT;
    ELSIF _request.partition IS NOT NULL THEN
      PERFORM reject_used_group(_group, 'running jobs')
         FROM current_deliveries(_g.group_id, _request.log_id, _request.partition) d
        WHERE is_worker_holder(d.holder) AND lease_end(d) > clock_timestamp();
      PERFORM move_queue(_g.group_id, _request.log_id, _request.partition, _request.next_offset,
                         _keeps_copies => _request.next_offset <= _request.earliest_offset);
      PERFORM ensure_queue(_group, ARRAY[_request.topic]);
    ELSE
      PERFORM reset_queue_partition(_g.group_id, _request.log_id, n, NULL) FROM generate_series(0, _request.partition_count - 1) n;
      PERFORM abandon_dead_letters(_group, _request.topic);
      UPDATE group_definitions g
         SET topics = array_remove(g.topics, _request.topic),
             partition_counts = g.partition_counts[:array_position(g.topics, _request.topic) - 1]
                                || g.partition_counts[array_position(g.topics, _request.topic) + 1:]
       WHERE g.name = _group AND _request.topic = ANY (g.topics);  -- the request may repeat a topic
    END IF;
    PERFORM audit(CASE WHEN _request.partition IS NULL THEN 'delete_offsets' ELSE 'reset_offset' END, 'group', _group,
                  jsonb_strip_nulls(jsonb_build_object('topic', _request.topic, 'partition', _request.partition,
                                                       'next_offset', _request.next_offset)))
      WHERE error_code IS NULL;
  END LOOP;
  PERFORM settle_rewound_jobs(_g, t) FROM topic_definitions t WHERE t.name = ANY (_topics);
END
$$;

-- move_queue (private): resets a queue to an offset of a partition.
--
-- Arguments: _keeps_copies  the offset is the start of the log, and the jobs that have outlived their records stay too.
-- Tables:    as end_attempts(), reset_queue_partition() and insert_copied_deliveries().
--
-- The caller holds lock_group(), and calls settle_rewound_jobs() after the last partition.
CREATE OR REPLACE FUNCTION pgcursus_internal.move_queue(_group_id bigint, _log_id bigint, _partition int, _offset bigint, _keeps_copies boolean)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  PERFORM end_lost_attempts(d, d.offsets, 'cancelled', 'the queue was reset')
     FROM current_deliveries(_group_id, _log_id, _partition, _backlog_rows => 0) d
    WHERE d.leased_at IS NOT NULL;
  PERFORM reset_queue_partition(_group_id, _log_id, _partition, _offset, _keeps_copies);
  PERFORM insert_copied_deliveries(_group_id, _log_id, _partition, range_agg(int8range(r.record_offset, r.record_offset + 1)))
     FROM job_copies r
    WHERE r.log_id = _log_id AND r.partition = _partition AND r.group_id = _group_id
   HAVING count(*) > 0;
END
$$;

-- settle_rewound_jobs (private): settles the dead letters of the jobs that move_queue() has returned to a queue.
--
-- Tables:    as settle_dead_letters().
--
-- Those jobs run from the log, so retrying their dead letters would run them twice.
CREATE OR REPLACE FUNCTION pgcursus_internal.settle_rewound_jobs(
  _group pgcursus_internal.group_definitions, _topic pgcursus_internal.topic_definitions)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  PERFORM settle_dead_letters(_group, _topic, l.log_id, 'rewind', NULL, NULL, NULL, false) FROM dead_letter_topic_of(_topic.name) l;
END
$$;

-- count_reset_jobs (private): counts the jobs that a reset of a queue's partition affects.
--
-- Arguments: _reset  with the offsets of the log and the new one; _keeps_copies  as in move_queue().
-- Returns:   replayed  the jobs that run again or early; skipped  the unsettled ones that do not run; running  those of either
--            kind that are leased.
-- Tables:    job_outcomes (read), and as unsettled_offsets() and lease_end().
--
-- Cancelled jobs do not run either way.
CREATE OR REPLACE FUNCTION pgcursus_internal.count_reset_jobs(
  _group_id bigint, _log_id bigint, _reset pgcursus.offset_reset, _keeps_copies boolean,
  OUT replayed bigint, OUT skipped bigint, OUT running bigint)
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _pending   CONSTANT int8multirange := unsettled_offsets(_group_id, _log_id, _reset.partition);
  _cancelled CONSTANT int8multirange := (
    SELECT coalesce(range_agg(int8range(o.record_offset, o.record_offset + 1)), '{}')
      FROM job_outcomes o
     WHERE o.log_id = _log_id AND o.partition = _reset.partition AND o.group_id = _group_id AND o.outcome = 'cancelled'
       AND o.record_offset IS NOT NULL);
  _delayed   CONSTANT int8multirange := (
    SELECT coalesce(range_agg(d.offsets), '{}')
      FROM current_deliveries(_group_id, _log_id, _reset.partition) d
     WHERE d.leased_until IS NULL AND d.available_at > clock_timestamp());
  _running   CONSTANT int8multirange := (
    SELECT coalesce(range_agg(d.offsets), '{}')
      FROM current_deliveries(_group_id, _log_id, _reset.partition) d
     WHERE lease_end(d) > clock_timestamp());
BEGIN
  running := count_offsets(_running);
  replayed := count_offsets(int8multirange(int8range(_reset.next_offset, _reset.end_offset)) - _pending - _cancelled)
              + count_offsets((_delayed + _running) * int8multirange(int8range(CASE WHEN NOT _keeps_copies THEN _reset.next_offset END, NULL)));
  skipped := count_offsets(int8multirange(int8range(_reset.earliest_offset, _reset.next_offset)) * _pending - _cancelled)
             + (SELECT count(*)
                  FROM job_copies r
                 WHERE r.log_id = _log_id AND r.partition = _reset.partition AND r.group_id = _group_id
                   AND r.record_offset < _reset.earliest_offset AND NOT _keeps_copies);
END
$$;
