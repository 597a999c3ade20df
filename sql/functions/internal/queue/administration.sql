-- Configuring a queue, and reading its offsets.
--
-- Problem
--   A queue is created by its first worker, but an application often needs its settings and its start to be fixed before the
--   first job is published.
--
-- Design
--   A queue's settings are the group configs whose names begin with "share.". configure_queue_as() stores them, and sets the start
--   offsets by taking no records. queue_offsets() reports them. lost_queue_position() keeps a queue whose position has expired
--   from silently starting somewhere else.
--
-- Invariants
--   * Only a member of the owner role raises max_hold above reader_hold_ms() or removes it, because a hold overrides the topic's retention.
--   * configure_queue_as() never returns a job to a queue that had settled it before it was deleted.

-- configure_queue_as: implements configure_queue() for the role that _ticket proves; see verified_caller().
CREATE OR REPLACE FUNCTION pgcursus_internal.configure_queue_as(
  _ticket text, "group" text, max_attempts int, lease interval, backoff interval, max_backoff interval,
  max_hold interval, topic text, ordered boolean, paused boolean, max_running int, history interval, max_running_per_key int)
RETURNS text
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _caller      CONSTANT pgcursus_internal.sql_caller := verified_caller(_ticket);
  _hold_config CONSTANT pg_catalog.text := 'share.retention.hold.max.ms';
  _hold_ms     CONSTANT numeric := round(extract(epoch FROM max_hold) * 1000);
  _old_hold_ms CONSTANT bigint := (SELECT p.max_hold_ms FROM queue_policy(configure_queue_as."group") p);
  _hold_limit  CONSTANT bigint := greatest(_old_hold_ms, reader_hold_ms());
  _topic       pgcursus_internal.topic_definitions;
  _had_topic   boolean;
  _group_id    bigint;
  _reason      pg_catalog.text;
BEGIN
  PERFORM check_group_name(configure_queue_as."group");
  PERFORM authorize(_caller, 'join_group', 'group', configure_queue_as."group");
  IF num_nonnulls(max_attempts, lease, backoff, max_backoff, max_hold, ordered, paused, max_running, history, max_running_per_key) > 0 THEN
    PERFORM authorize(_caller, 'alter_group_configs', 'group', configure_queue_as."group");
  END IF;
  IF (_hold_ms > _hold_limit OR _hold_ms = -1 AND _old_hold_ms IS NOT NULL) AND NOT has_privileges_of(_caller, current_user) THEN
    RAISE EXCEPTION USING ERRCODE = 'insufficient_privilege',
      MESSAGE = format('permission denied to raise max_hold of queue "%s" to "%s"', configure_queue_as."group", max_hold),
      DETAIL = format('A hold overrides the retention of the topic. Only members of role "%s" may set more than %s.',
                      current_user, justify_hours(_hold_limit * interval '1 millisecond'));
  END IF;
  IF configure_queue_as.topic IS NOT NULL THEN
    _topic := readable_topic(_caller, 'consume', configure_queue_as.topic, NULL);
    IF _topic.is_packed THEN
      PERFORM fail_packed_queue(_topic.name);
    END IF;
    _had_topic := EXISTS (SELECT FROM group_definitions g
                           WHERE g.name = configure_queue_as."group" AND g.registered AND _topic.name = ANY (g.topics));
    PERFORM ensure_queue(configure_queue_as."group", ARRAY[configure_queue_as.topic], _caller);
  END IF;
  PERFORM FROM group_definitions g WHERE g.name = configure_queue_as."group" AND g.registered AND g.selector <> 'queue';
  IF FOUND THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('group "%s" is not a work queue', configure_queue_as."group");
  ELSIF paused IS NOT NULL AND NOT EXISTS (SELECT FROM group_definitions g WHERE g.name = configure_queue_as."group" AND g.registered) THEN
    RAISE EXCEPTION USING ERRCODE = 'undefined_object', MESSAGE = format('queue "%s" does not exist', configure_queue_as."group"),
      HINT = 'To create a paused queue, pass its topic.';
  END IF;
  _reason := set_group_configs(configure_queue_as."group", jsonb_strip_nulls(jsonb_build_object(
    'share.delivery.count.limit', max_attempts,
    'share.record.lock.duration.ms', round(extract(epoch FROM lease) * 1000),
    'share.retry.backoff.ms', round(extract(epoch FROM backoff) * 1000),
    'share.retry.backoff.max.ms', round(extract(epoch FROM max_backoff) * 1000),
    'share.ordered', ordered, 'share.paused', paused, 'share.max.running.jobs', max_running,
    'share.history.ms', ceil(extract(epoch FROM history) * 1000), 'share.max.running.jobs.per.key', max_running_per_key,
    _hold_config, _hold_ms)), false, false);
  IF _reason IS NOT NULL THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value', MESSAGE = _reason,
      HINT = 'The arguments are stored as share group configs: max_attempts as share.delivery.count.limit, and '
             'durations in milliseconds.';
  END IF;
  IF configure_queue_as.topic IS NOT NULL THEN  -- taking no records sets the start offsets
    IF EXISTS (SELECT FROM lost_offsets l WHERE l.group_name = configure_queue_as."group" AND l.log_id = _topic.log_id) THEN
      PERFORM resume_deleted_queue(configure_queue_as."group", _topic);
    END IF;
    _group_id := lock_queue(configure_queue_as."group", ARRAY[_topic.name]);
    -- A worker may have started the partition since the snapshot, and a second start would deliver its jobs again.
    IF _had_topic AND current_setting('transaction_isolation') <> 'read committed'
       AND EXISTS (SELECT FROM generate_series(0, _topic.partition_count - 1) AS p (number)
                    WHERE NOT EXISTS (SELECT FROM queue_position(_group_id, _topic.log_id, p.number))) THEN
      RAISE EXCEPTION USING ERRCODE = 'object_not_in_prerequisite_state',
        MESSAGE = format('setting the start offsets of the existing queue "%s" requires isolation level READ COMMITTED',
                         configure_queue_as."group");
    END IF;
    PERFORM
       FROM queue_policy(configure_queue_as."group") p,
            work_in_partitions(_group_id, array_fill(_topic.log_id, ARRAY[_topic.partition_count]),
                               partition_numbers(_topic.partition_count), p) AS w (partitions),
            acquire_across_partitions(_group_id, w.partitions, '', 0, 0, p.lease_ms, false, 0, p);
    DELETE FROM lost_offsets l WHERE l.group_name = configure_queue_as."group" AND l.log_id = _topic.log_id;
  END IF;
  RETURN configure_queue_as."group";
END
$$;

-- queue_offsets: returns a queue's start offset and lag for each partition; both are NULL before the first delivery.
--
-- Errors:    PC001 group_not_found {group}.
-- Tables:    group_definitions, topic_definitions, partition_states, queue_positions (read), and as count_deliveries().
CREATE OR REPLACE FUNCTION pgcursus_internal.queue_offsets(_group text)
RETURNS TABLE (topic text, partition int, start_offset bigint, leader_epoch bigint, log_id bigint, lag bigint)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _g pgcursus_internal.group_definitions;
BEGIN
  SELECT g.* INTO _g FROM group_definitions g WHERE g.name = _group AND g.registered AND g.selector = 'queue';
  IF NOT FOUND THEN
    PERFORM raise_error('group_not_found', jsonb_build_object('group', _group));
  END IF;
  RETURN QUERY
  SELECT t.name, p.partition, coalesce(d.first_offset, q.next_offset),
         log_epoch() + (SELECT s.leader_epoch FROM partition_states s WHERE s.log_id = t.log_id AND s.partition = p.partition),
         t.log_id, p.end_offset - q.next_offset + d.unsettled
    FROM topic_definitions t
   CROSS JOIN LATERAL topic_tails(t.log_id, t.partition_count) p
    LEFT JOIN LATERAL queue_position(_g.group_id, t.log_id, p.partition) q ON true
   CROSS JOIN LATERAL count_deliveries(_g.group_id, t.log_id, p.partition, p.earliest_offset) d
   WHERE t.name = ANY (_g.topics)
   ORDER BY t.name, p.partition;
END
$$;

-- show_queue_configs: returns the rows of the view queue_configs.
--
-- Arguments: _ticket  from caller_ticket().
-- Tables:    group_definitions, group_configs (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.show_queue_configs(_ticket text)
RETURNS TABLE (
  "group" text, max_attempts int, lease interval, backoff interval, max_backoff interval, max_hold interval,
  ordered boolean, paused boolean, max_running int, history interval, max_running_per_key int)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT n.name, p.max_attempts, p.lease_ms * interval '1 millisecond', p.backoff_ms * interval '1 millisecond',
         justify_hours(p.max_backoff_ms * interval '1 millisecond'),
         justify_hours(interval '1 millisecond' * coalesce(
           p.max_hold_ms, (SELECT min(hold_limit_ms(g, t)) FROM group_definitions g JOIN topic_definitions t ON t.name = ANY (g.topics)
                            WHERE g.name = n.name AND g.registered))),
         p.is_ordered, p.is_paused, p.max_running,
         (SELECT justify_hours((c.configs ->> 'share.history.ms')::bigint * interval '1 millisecond') FROM group_configs c WHERE c.group_name = n.name),
         p.max_running_per_key
    FROM (SELECT g.name FROM group_definitions g WHERE g.registered AND g.selector = 'queue'
           UNION
          SELECT c.group_name
            FROM group_configs c
           WHERE EXISTS (SELECT FROM jsonb_object_keys(c.configs) AS k (name) WHERE k.name LIKE 'share.%')) n
   CROSS JOIN LATERAL queue_policy(n.name) p
   WHERE find_denial(verified_caller(_ticket), 'describe_group', 'group', n.name) IS NULL
$$;

-- lost_queue_position: describes a start offset that a queue has lost, or returns NULL.
--
-- Tables:    lost_offsets (read).
--
-- The loss stands until configure_queue() or a reset accepts it, even if a share consumer has meanwhile started again, as
-- it does in Kafka.
CREATE OR REPLACE FUNCTION pgcursus_internal.lost_queue_position(_group text, _log_ids bigint[])
RETURNS text
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN (SELECT format('queue "%s" cannot continue in partition %s of topic "%s": its start offset %s was deleted at %s',
                        _group, l.partition, topic_of_log(l.log_id), l.next_offset, date_trunc('second', l.lost_at))
            FROM lost_offsets l
           WHERE l.group_name = _group AND l.log_id = ANY (_log_ids)
           LIMIT 1);
END
$$;

-- resume_offset: returns the offset from which a group that has lost its position repeats nothing; NULL if it has lost none.
--
-- Tables:    lost_offsets (read).
--
-- A deleted queue has forgotten which of its jobs were completed or cancelled, so this offset is after all of them.
CREATE OR REPLACE FUNCTION pgcursus_internal.resume_offset(_group text, _log_id bigint, _partition int)
RETURNS bigint
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN (SELECT least(coalesce(l.end_offset, l.next_offset), partition_end(_log_id, _partition))
            FROM lost_offsets l
           WHERE l.log_id = _log_id AND l.partition = _partition AND l.group_name = _group);
END
$$;

-- fail_packed_queue: reports to an SQL client that a packed topic cannot be a queue; see check_queue_topics().
--
-- Errors:    wrong_object_type.
CREATE OR REPLACE FUNCTION pgcursus_internal.fail_packed_queue(_topic text)
RETURNS void
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RAISE EXCEPTION USING ERRCODE = 'wrong_object_type',
    MESSAGE = format('topic "%s" cannot be used as a queue, because it has pgcursus.storage.format=packed', _topic);
END
$$;

-- resume_deleted_queue (private): starts a registered queue at resume_offset() in the partitions where it has no position.
--
-- Tables:    as lock_group(), resume_offset() and reset_queue_partition().
CREATE OR REPLACE FUNCTION pgcursus_internal.resume_deleted_queue(_group text, _topic pgcursus_internal.topic_definitions)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _queue CONSTANT group_definitions := lock_group(_group);
BEGIN
  PERFORM reset_queue_partition(_queue.group_id, _topic.log_id, p.number, r.next_offset)
     FROM generate_series(0, _topic.partition_count - 1) AS p (number), resume_offset(_group, _topic.log_id, p.number) AS r (next_offset)
    WHERE r.next_offset IS NOT NULL AND NOT EXISTS (SELECT FROM queue_position(_queue.group_id, _topic.log_id, p.number));
END
$$;
