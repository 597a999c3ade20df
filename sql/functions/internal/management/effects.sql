-- What deleting a topic, its records, a group or a bucket would destroy, and what an offset reset would repeat or skip.
--
-- Problem
--   A topic's name does not tell an operator that schedules publish to it, that a queue has not finished its jobs, or that the
--   aggregates in it need their first events. The CLI and the console must say so beforehand, and must say the same.
--
-- Design
--   Each operation has one function, which returns its effects as rows with a sentence each. An effect with needs_force makes the
--   operation fail unless the caller insists. The operations in shown_changes.sql call the same functions under their locks. The
--   preview of a change of rights is in topic/rights_probes.sql.
--
-- Invariants
--   * These functions change nothing.

-- topic_deletion_effects: returns what deleting a topic destroys.
--
-- Arguments: _truncates  the topic is truncated instead, which keeps its schedules.
-- Returns:   kind  records, delayed, schedule, jobs, history, offsets or wal; name  of the schedule or group; count  of the records or jobs.
-- Errors:    PC001 topic_not_found {topic}.
-- Tables:    topic_definitions, partition_states, delayed_records, schedule_definitions, group_definitions (read), and as job_effects(),
--            history_effects(), unrelayed_records() and the view current_log_ends.
CREATE OR REPLACE FUNCTION pgcursus_internal.topic_deletion_effects(_topic text, _truncates boolean)
RETURNS SETOF pgcursus_internal.effect
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _found CONSTANT pgcursus_internal.topic_definitions := topic_to_change(_topic);
BEGIN
  RETURN QUERY
  SELECT 'records', NULL, r.count, format('Topic "%s" loses up to %s.', _topic, counted(r.count, 'record')), false
    FROM (SELECT sum(partition_end(p.log_id, p.partition) - p.log_start_offset
                     + (SELECT count(*) FROM unrelayed_records(p.log_id, p.partition)))::bigint AS count
            FROM partition_states p
           WHERE p.log_id = _found.log_id) r
   WHERE r.count > 0;
  RETURN QUERY
  SELECT 'delayed', NULL, count(*), format('Topic "%s" loses %s.', _topic, counted(count(*), 'delayed record')), false
    FROM delayed_records d
   WHERE d.log_id = _found.log_id AND d.partition >= 0
  HAVING count(*) > 0;
  RETURN QUERY
  SELECT 'schedule', s.name COLLATE "default", NULL::bigint, format('Schedule "%s" is deleted.', s.name) COLLATE "default", false
    FROM schedule_definitions s
   WHERE s.topic_id = _found.topic_id AND NOT _truncates
   ORDER BY s.name;
  RETURN QUERY
  SELECT e.kind, e.name, e.count, e.message, false
    FROM group_definitions g, job_effects(g.name, _topic) e
   WHERE g.registered AND g.selector = 'queue' AND _topic = ANY (g.topics)
   ORDER BY g.name;
  RETURN QUERY
  SELECT e.*
    FROM group_definitions g, history_effects(g, _topic) e
   WHERE g.registered AND g.selector = 'queue' AND _topic = ANY (g.topics)
   ORDER BY g.name;
  RETURN QUERY SELECT e.* FROM dead_job_effects(_found, partition_end(_found.log_id, 0)) e;
  RETURN QUERY
  SELECT 'offsets', g.name COLLATE "default", NULL::bigint,
         format('Group "%s" loses its committed offsets for the topic.', g.name) COLLATE "default", false
    FROM group_definitions g
   WHERE g.registered AND g.selector <> 'queue' AND _topic = ANY (g.topics)
   ORDER BY g.name;
  RETURN QUERY SELECT e.* FROM wal_effects((SELECT sum(p.local_bytes)::bigint FROM current_log_ends p WHERE p.log_id = _found.log_id)) e;
END
$$;

-- bucket_deletion_effects: returns what deleting a bucket destroys.
--
-- Returns:   kind  keys or wal; count  of those that have a value.
-- Errors:    PC001 bucket_not_found {bucket}.
-- Tables:    kv_buckets, kv_entries (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.bucket_deletion_effects(_bucket text)
RETURNS SETOF pgcursus_internal.effect
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _found CONSTANT pgcursus_internal.kv_buckets := bucket_named(_bucket);
BEGIN
  RETURN QUERY
  SELECT 'keys', NULL, count(*), format('Bucket "%s" loses %s, and all history.', _bucket, counted(count(*), 'key')), false
    FROM (SELECT DISTINCT ON (e.key) e.operation, e.created_at
            FROM kv_entries e
           WHERE e.bucket_id = _found.bucket_id
           ORDER BY e.key DESC, e.revision DESC) l
   WHERE l.operation = kv_operation('put') AND (_found.ttl IS NULL OR l.created_at > statement_timestamp() - _found.ttl);
  RETURN QUERY
  SELECT w.*
    FROM wal_effects((SELECT sum(length(e.key) + coalesce(length(e.value), 0)) FROM kv_entries e WHERE e.bucket_id = _found.bucket_id)) w;
END
$$;

-- trim_effects: returns what trimming a partition destroys, apart from its records.
--
-- Arguments: _before  the first offset to keep.
-- Returns:   kind  jobs, aggregates or wal; name  of the queue; count  of the jobs or aggregates.
-- Errors:    PC001 topic_not_found {topic}.
-- Tables:    topic_definitions, partition_states, record_batches (read), and as count_unsettled_jobs() and the view current_log_ends.
CREATE OR REPLACE FUNCTION pgcursus_internal.trim_effects(_topic text, _partition int, _before bigint)
RETURNS SETOF pgcursus_internal.effect
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _found CONSTANT pgcursus_internal.topic_definitions := topic_to_change(_topic);
  _end   CONSTANT bigint := least(_before, partition_end(_found.log_id, _partition));
BEGIN
  RETURN QUERY
  SELECT 'jobs', j.key, j.value::bigint,
         format('Queue "%s" loses up to %s in partition %s.', j.key, counted(j.value::bigint, 'unsettled job'), _partition), false
    FROM jsonb_each_text(count_unsettled_jobs(_found.log_id, _partition, _end)) j
   ORDER BY j.key COLLATE "C";
  RETURN QUERY SELECT e.* FROM dead_job_effects(_found, _end) e WHERE _partition = 0;
  RETURN QUERY
  SELECT 'aggregates', NULL, count(DISTINCT e.key),
         format('In partition %s, %s can no longer be loaded from the first event.', _partition, counted(count(DISTINCT e.key), 'aggregate')), true
    FROM partition_states p
    JOIN record_batches b ON b.log_id = p.log_id AND b.partition = p.partition AND b.base_offset >= p.earliest_offset AND b.base_offset < _end
   CROSS JOIN LATERAL unnest(b.keys, b.aggregate_versions, b.offset_deltas) WITH ORDINALITY AS e (key, version, offset_delta, n)
   WHERE _found.event_sourcing AND p.log_id = _found.log_id AND p.partition = _partition AND e.version IS NOT NULL
     AND b.base_offset + coalesce(e.offset_delta, e.n - 1) < _end
  HAVING count(e.key) > 0;
  RETURN QUERY  -- assumes records of equal size, which saves reading them
  SELECT e.*
    FROM current_log_ends p,
         wal_effects((p.local_bytes::numeric * (_end - p.earliest_offset) / nullif(p.end_offset - p.earliest_offset, 0))::bigint) e
   WHERE p.log_id = _found.log_id AND p.partition = _partition;
END
$$;

-- group_deletion_effects: returns what deleting a group destroys or interrupts, and how its consumers can start again.
--
-- Returns:   kind  workers, jobs, history, schedule or restart for a queue, and otherwise offsets, connector or restart;
--            name  of the group, schedule or connector; count  of the workers, jobs or partitions.
-- Errors:    PC001 group_not_found {group}, group_in_use {group, reason}; as check_no_running_sink().
-- Tables:    group_definitions, topic_definitions, schedule_definitions, queue_positions, delayed_records (read), and as
--            live_members(), count_python_workers(), job_effects(), history_effects() and offset_effects().
CREATE OR REPLACE FUNCTION pgcursus_internal.group_deletion_effects(_group text)
RETURNS SETOF pgcursus_internal.effect
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _queue   pgcursus_internal.group_definitions;
  _workers bigint;
BEGIN
  SELECT g.* INTO _queue FROM group_definitions g WHERE g.name = _group AND g.registered;
  IF NOT FOUND THEN
    PERFORM raise_error('group_not_found', jsonb_build_object('group', _group));
  END IF;
  PERFORM check_no_running_sink(_group);
  IF _queue.selector <> 'queue' THEN
    PERFORM reject_used_group(_group, 'active members') WHERE EXISTS (SELECT FROM live_members(_queue.group_id));
    RETURN QUERY SELECT e.* FROM offset_effects(_queue) e;
    RETURN;
  END IF;
  _workers := (SELECT count(*) FROM live_members(_queue.group_id)) + count_python_workers(_group, _queue.topics);
  RETURN QUERY SELECT 'workers', _group, _workers, format('Queue "%s" has %s.', _group, counted(_workers, 'worker')), true WHERE _workers > 0;
  RETURN QUERY SELECT e.* FROM job_effects(_group, NULL) e;
  RETURN QUERY SELECT e.* FROM history_effects(_queue, NULL) e;
  RETURN QUERY
  SELECT 'schedule', s.name COLLATE "default", NULL::bigint,
         format('Schedule "%s" continues to publish to topic "%s".', s.name, t.name) COLLATE "default", false
    FROM topic_definitions t
    JOIN schedule_definitions s USING (topic_id)
   WHERE t.name = ANY (_queue.topics)
   ORDER BY s.name;
  RETURN QUERY
  SELECT 'restart', _group, NULL::bigint,
         'Workers that use Python, SQL or the REST API then fail. To start the queue again with the jobs published after its deletion, '
         'run "python -m pgcursus setup", or call configure_queue() with its topic. A Kafka share consumer starts a new queue.'
         || coalesce((SELECT ' A new queue also runs the delayed jobs that become due after the deletion, even cancelled ones.'
                        FROM topic_definitions t
                       WHERE t.name = ANY (_queue.topics) AND EXISTS (SELECT FROM delayed_records d WHERE d.log_id = t.log_id AND d.partition >= 0)
                       LIMIT 1), ''), false
   WHERE EXISTS (SELECT FROM topic_definitions t, generate_series(0, t.partition_count - 1) n, queue_position(_queue.group_id, t.log_id, n)
                  WHERE t.name = ANY (_queue.topics));
END
$$;

-- reset_effects: sums up the result of reset_offset() for a topic.
--
-- Returns:   kind  replayed, skipped or running; name  of the topic; count  of the offsets or running jobs.
-- Tables:    group_definitions (read).
--
-- Where the group's position is unknown, all records before the new offset count as skipped.
CREATE OR REPLACE FUNCTION pgcursus_internal.reset_effects(_group text, _topic text, _resets pgcursus.offset_reset[])
RETURNS SETOF pgcursus_internal.effect
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _noun CONSTANT text := coalesce((SELECT 'job' FROM group_definitions g WHERE g.name = _group AND g.selector = 'queue'), 'record');
BEGIN
  RETURN QUERY
  SELECT e.kind, _topic, e.count, format(e.message, counted(e.count, e.noun), _topic), e.kind = 'running'
    FROM (SELECT sum(r.replayed)::bigint, sum(coalesce(r.skipped, r.next_offset - r.earliest_offset))::bigint, sum(r.running)::bigint
            FROM unnest(_resets) r) s (replayed, skipped, running)
   CROSS JOIN LATERAL (VALUES ('replayed', s.replayed, _noun, 'The reset replays up to %s of topic "%s".'),
                              ('skipped', s.skipped, _noun, 'The reset skips up to %s of topic "%s".'),
                              ('running', s.running, 'running job', 'The reset interrupts %s of topic "%s".')) AS e (kind, count, noun, message)
   WHERE e.count > 0;
END
$$;

-- topic_to_change (private): returns the definition of a topic.
--
-- Errors:    PC001 topic_not_found {topic}.
-- Tables:    topic_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.topic_to_change(_topic text)
RETURNS pgcursus_internal.topic_definitions
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _found topic_definitions;
BEGIN
  SELECT t.* INTO _found FROM topic_definitions t, batch_storage_guard WHERE t.name = _topic;
  IF NOT FOUND THEN
    PERFORM raise_error('topic_not_found', jsonb_build_object('topic', _topic));
  END IF;
  RETURN _found;
END
$$;

-- offset_effects (private): returns the effects of deleting a group that is not a queue.
--
-- Tables:    as the view group_lag and sink_of_group().
CREATE OR REPLACE FUNCTION pgcursus_internal.offset_effects(_group pgcursus_internal.group_definitions)
RETURNS SETOF pgcursus_internal.effect
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _name       CONSTANT text := _group.name;
  _partitions CONSTANT bigint := (SELECT count(l.committed) FROM every_group_lag l WHERE l."group" = _name);
  _sink       CONSTANT text := (SELECT c.name FROM sink_of_group(_name) c);
  _remedy     CONSTANT text := 'until the offsets are set again with "pgcursus group seek GROUP TOPIC" or reset_offset()';
BEGIN
  IF _partitions = 0 THEN
    RETURN;
  END IF;
  RETURN QUERY
  SELECT 'offsets', _name, _partitions, format('Group "%s" loses its committed offsets in %s.', _name, counted(_partitions, 'partition')), false
   UNION ALL
  SELECT 'connector', _sink, NULL,
         format('Sink connector "%s" then fails %s. If it is created again instead, it receives all records again.', _sink, _remedy), false
   WHERE _sink IS NOT NULL
   UNION ALL
  SELECT 'restart', _name, NULL,
         format('consume() then fails %s. Other consumers start a new group, where their auto.offset.reset says.', _remedy), false
   WHERE _sink IS NULL;
END
$$;

-- job_effects (private): returns the loss of all jobs that a queue has in a topic, or in each of its topics if _topic is NULL.
--
-- Tables:    as queue_backlog().
CREATE OR REPLACE FUNCTION pgcursus_internal.job_effects(_group text, _topic text)
RETURNS SETOF pgcursus_internal.effect
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN QUERY
  SELECT 'jobs', _group COLLATE "default", sum(s.count)::bigint,
         format('Queue "%s" loses %s of topic "%s": %s.', _group, counted(sum(s.count)::bigint, 'job'), b.topic,
                string_agg(s.count || ' ' || s.state, ', ' ORDER BY s.ordinal)) COLLATE "default", true
    FROM queue_backlog(_group) b
   CROSS JOIN LATERAL (VALUES (1, 'waiting', b.waiting), (2, 'scheduled', b.scheduled), (3, 'running', b.running), (4, 'retrying', b.retrying),
                              (5, CASE WHEN b.has_more_dead_letters THEN 'or more dead' ELSE 'dead' END, b.dead_letters)) AS s (ordinal, state, count)
   WHERE b.topic = coalesce(_topic, b.topic) AND s.count > 0
   GROUP BY b.topic
   ORDER BY b.topic COLLATE "C";
END
$$;

-- history_effects (private): returns the loss of a queue's history in a topic, or in all topics if _topic is NULL.
--
-- Tables:    as history_start().
--
-- The attempts are not counted. They can be millions, and each one that ends after a preview would stop the operation.
CREATE OR REPLACE FUNCTION pgcursus_internal.history_effects(_queue pgcursus_internal.group_definitions, _topic text)
RETURNS SETOF pgcursus_internal.effect
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN QUERY
  SELECT 'history', _queue.name COLLATE "default", NULL::bigint,
         format('Queue "%s" loses its history of attempts and results%s.', _queue.name, ' in topic "' || _topic || '"') COLLATE "default",
         false
   WHERE history_start(_queue.group_id) IS NOT NULL;
END
$$;

-- dead_job_effects (private): returns the loss of the dead jobs below an offset of a topic, if it is a dead-letter topic.
--
-- Tables:    group_definitions (read), and as dead_letter_offsets().
CREATE OR REPLACE FUNCTION pgcursus_internal.dead_job_effects(_topic pgcursus_internal.topic_definitions, _end bigint)
RETURNS SETOF pgcursus_internal.effect
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN QUERY
  SELECT 'jobs', g.name COLLATE "default", count_offsets(l.offsets),
         format('Queue "%s" loses %s.', g.name, counted(count_offsets(l.offsets), 'dead job')) COLLATE "default", false
    FROM group_definitions g, dead_letter_offsets(g.name, _topic.log_id, _end, _end) l
   WHERE g.registered AND g.selector = 'queue' AND _topic.dead_letters_of = ANY (g.topics) AND NOT isempty(l.offsets)
   ORDER BY g.name;
END
$$;

-- wal_effects (private): returns a reminder that deleting _bytes needs disk space for WAL, unless that is less than a WAL segment.
--
-- Deleting rows and vacuuming them write whole pages to the WAL, which is not paced. A quiet server may never have used its
-- max_wal_size before, and cannot restart if the WAL's volume is full.
CREATE OR REPLACE FUNCTION pgcursus_internal.wal_effects(_bytes bigint)
RETURNS SETOF pgcursus_internal.effect
LANGUAGE sql STABLE
AS $$
  SELECT 'wal', NULL::text, NULL::bigint,
         format('Removing about %s can write three times as much WAL. If its volume has less disk space free than max_wal_size (%s), '
                'lower that setting first, or PostgreSQL may stop.', pg_size_pretty(_bytes), current_setting('max_wal_size')), false
   WHERE _bytes >= pg_size_bytes(current_setting('wal_segment_size'))
$$;
