-- Cluster-wide statistics of topics, groups, brokers, schedules and tiered storage.
--
-- Problem
--   Metrics and the console describe the whole cluster, but a broker sees only its own clients. The numbers must come
--   from the database, and counting the stored records would take time in proportion to the size of the logs.
--
-- Design
--   broker/cluster/stats.c calls the functions NAME_stats() in the background. topic_size_stats() derives sizes from
--   the offsets and byte positions at the ends of each partition, and adds upload_lags() and compaction_backlogs().
--   group_stats() and group_lag_stats() summarize the views of groups and queues. Each broker publishes its own
--   counters with report_broker_activity(), and broker_stats() returns those of the live brokers. See
--   docs/operations/monitoring.md#cluster-wide-metrics.
--
-- Invariants
--   * Only report_broker_activity() writes, and it changes only the row of one broker.
--   * group_stats() and group_lag_stats() limit only the detail, never a row that an alert could look for. They report the
--     number of rows without the limit in the column total.
--   * group_lag_stats() does not count a local marker or an aborted record as the first unread record, so a consumer
--     that stops before a marker is not reported as waiting.

-- topic_size_stats: returns the size and settings of every topic, for metrics and the console.
--
-- Returns:   records       the offset span, an upper bound;
--            bytes         as in the view topics;
--            appended      the sum of the log end offsets;
--            appended_bytes  the bytes ever appended to its current log;
--            retention_ms, retention_bytes  NULL: the broker default; negative: unlimited;
--            remote_bytes  the size of its files in remote storage; NULL unless the topic is tiered;
--            upload_lag_bytes, upload_lag_seconds  as upload_lags(), or 0;
--            compaction_backlog_bytes  as compaction_backlogs(); NULL unless the topic is compacted.
-- Tables:    topic_definitions, partition_states, cleaner_states, record_batches (read), and as upload_lags() and
--            compaction_backlogs().
--
-- It reads at most two batches of each partition that is not compacted.
CREATE OR REPLACE FUNCTION pgcursus_internal.topic_size_stats()
RETURNS TABLE (
  topic text, partitions int, records bigint, bytes bigint, appended bigint, appended_bytes bigint, cleanup_policy text,
  auth_policy text, read_acl text, retention_ms bigint, retention_bytes bigint, remote_bytes bigint,
  upload_lag_bytes bigint, upload_lag_seconds float8, compaction_backlog_bytes bigint)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT t.name, t.partition_count, s.records, s.bytes, s.appended, s.appended_bytes, t.cleanup_policy, t.auth_policy,
         array_to_string(t.read_acl, ','), t.retention_ms, t.retention_bytes,
         CASE WHEN t.is_tiered THEN s.remote_bytes END, coalesce(l.bytes, 0), coalesce(l.seconds, 0), c.bytes
    FROM topic_definitions t
    LEFT JOIN upload_lags() l USING (log_id)
    LEFT JOIN compaction_backlogs() c USING (log_id)
   CROSS JOIN LATERAL (
      SELECT sum(p.end_offset - p.log_start_offset)::bigint AS records,
             sum(p.local_bytes)::bigint AS bytes,
             sum(p.end_offset)::bigint AS appended,
             sum(p.end_position)::bigint AS appended_bytes,
             sum(p.remote_bytes)::bigint AS remote_bytes
        FROM current_log_ends p
       WHERE p.log_id = t.log_id) s
   ORDER BY t.name
$$;

-- compaction_backlogs: returns the compaction backlog of each compacted topic.
--
-- Returns:   bytes  the sum of compaction_backlog() over its partitions.
-- Tables:    housekeeping_settings, topic_definitions (read), and as compaction_backlog().
CREATE OR REPLACE FUNCTION pgcursus_internal.compaction_backlogs()
RETURNS TABLE (log_id bigint, bytes bigint)
LANGUAGE plpgsql STABLE ROWS 100
AS $$
BEGIN
  RETURN QUERY
  SELECT t.log_id, sum(b.bytes)::bigint
    FROM housekeeping_settings s
    JOIN topic_definitions t ON t.cleanup_policy LIKE '%compact'
   CROSS JOIN LATERAL generate_series(0, t.partition_count - 1) AS p (partition)
   CROSS JOIN LATERAL compaction_backlog(t, p.partition, s.log_min_cleanable_dirty_ratio, s.log_segment_bytes, segment_roll_ms(s)) b
   GROUP BY t.log_id;
END
$$;

-- group_stats: describes groups by name, for metrics.
--
-- Arguments: _max_count  the number of groups. It does not apply to queues, whose dead letters an alert looks for.
-- Returns:   assigned  the number of partitions that have a member;
--            waiting, in_flight, delayed, dead_letters, has_more_dead_letters  the totals of queue_backlog(); NULL unless
--                      the group is a queue;
--            total     the number of groups without the limit;
--            dead_letter_age_seconds  the age of the newest dead letter, or NULL. Unlike their number, it shows each new one;
--            held_bytes  as queue_held_bytes(), or NULL.
-- Tables:    as the views groups and members, and as queue_backlog() (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.group_stats(_max_count int)
RETURNS TABLE (
  "group" text, type text, state text, members bigint, assigned bigint, waiting bigint, in_flight bigint,
  delayed bigint, dead_letters bigint, has_more_dead_letters boolean, total bigint, dead_letter_age_seconds bigint, held_bytes bigint)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT g."group", g.type, g.state, g.members,
         (SELECT count(DISTINCT (p.topic, p.partition))
            FROM group_definitions d, live_members(d.group_id) m, member_partitions(d, m) p
           WHERE d.name = g."group"),
         b.*, (SELECT count(*) FROM every_group),
         (SELECT greatest(extract(epoch FROM clock_timestamp() - max(a.appended_at)), 0)::bigint
            FROM unnest(g.topics) AS t (name), dead_letter_topic_of(t.name) l, dead_letter_offsets(g."group", l.log_id, NULL, 10000) o,
                 append_time_at(l.log_id, 0, upper(o.offsets) - 1) a
           WHERE b.dead_letters > 0
          HAVING count(*) > 0),
         (SELECT jsonb_object_agg(h.name, h.bytes) FROM queue_held_bytes() h)[g."group"]::bigint
    FROM (SELECT a."group", a.type, a.state, a.members, a.topics, row_number() OVER (ORDER BY a."group") AS rank FROM every_group a) g
   CROSS JOIN LATERAL (
      SELECT sum(t.available)::bigint, sum(t.running)::bigint, sum(t.delayed)::bigint, sum(t.dead_letters)::bigint AS dead_letters,
             bool_or(t.has_more_dead_letters)
        FROM queue_backlog(g."group") t
       WHERE g.type = 'share') b
   WHERE g.rank <= _max_count OR g.type = 'share'
   ORDER BY g."group"
$$;

-- group_lag_stats: returns consumer lag per group and partition, for metrics.
--
-- Arguments: _max_count  the number of partitions with the highest lag to return in detail. Beyond those, it returns what an alert
--              could look for: each group's partition of a topic with the oldest unread record, and that with the longest hold.
-- Returns:   waits_seconds  the age of the first unread record, or 0. For a queue, that of oldest_waiting_at in the view queues;
--            total          the number of rows without the limit;
--            held_seconds   how long a queue's unsettled jobs have held back retention or compaction, or 0;
--            is_unattended  whether records are waiting although the group has no member and has made no progress for two
--                           minutes. Progress and running jobs count because SQL and REST consumers are not members;
--            is_detail      the row is among the _max_count;
--            is_lag_uncertain  as in the view group_lag.
-- Tables:    topic_definitions, and as first_unread_time() and the views group_lag, groups and queues (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.group_lag_stats(_max_count int)
RETURNS TABLE (
  "group" text, topic text, partition int, lag bigint, waits_seconds float8, total bigint, held_seconds float8,
  is_unattended boolean, is_detail boolean, is_lag_uncertain boolean)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  WITH queue_partitions AS MATERIALIZED (
    SELECT e."group", e.topic, e.partition, e.taken, e.delayed, e.oldest_waiting_at FROM every_queue e WHERE e.waiting + e.taken + e.delayed > 0
  ), measured AS (
    SELECT l."group", l.topic, l.partition, l.lag,
           coalesce(extract(epoch FROM clock_timestamp() - least(u.appended_at, q.oldest_waiting_at))::float8, 0) AS waits_seconds,
           l.total,
           coalesce((SELECT extract(epoch FROM clock_timestamp() - min(h.held_since))::float8
                       FROM queue_holds h
                       JOIN group_definitions d USING (group_id)
                      WHERE h.log_id = t.log_id AND h.partition = l.partition AND d.name = l."group"), 0) AS held_seconds,
           CASE WHEN NOT s.is_stalled OR bool_or(q.taken > 0) OVER (PARTITION BY l."group") THEN false
                ELSE NOT EXISTS (SELECT FROM group_definitions d, live_members(d.group_id) WHERE d.name = l."group")
                     -- In an ordered queue, the waiting jobs may have the key of a job in a backoff.
                     AND (coalesce(q.delayed, 0) = 0 OR (SELECT NOT p.is_ordered FROM queue_policy(l."group") p))
           END AS is_unattended,
           l.rank <= _max_count AS is_detail, l.is_lag_uncertain
      FROM (SELECT g.*, count(*) OVER () AS total, max(g.committed_at) OVER (PARTITION BY g."group") AS active_at,
                   row_number() OVER (ORDER BY g.lag DESC, g."group", g.topic, g.partition) AS rank
              FROM every_group_lag g) l
      JOIN topic_definitions t ON t.name = l.topic
      LEFT JOIN queue_partitions q ON q."group" = l."group" AND q.topic = l.topic AND q.partition = l.partition
      LEFT JOIN LATERAL first_unread_time(
        t.log_id, l.partition, CASE WHEN l.lag > 0 AND q."group" IS NULL THEN greatest(l.committed, l.earliest_offset) END) u ON true
     CROSS JOIN LATERAL (
        SELECT (u.appended_at IS NOT NULL OR q.oldest_waiting_at IS NOT NULL)
               AND (l.active_at > clock_timestamp() - interval '2 minutes') IS NOT TRUE
        OFFSET 0) s (is_stalled)
     WHERE l.rank <= _max_count OR l.lag > 0
  ), ranked AS (
    SELECT m.*, row_number() OVER (PARTITION BY m."group", m.topic, m.is_lag_uncertain ORDER BY m.waits_seconds DESC) = 1 AS waits_longest,
           row_number() OVER (PARTITION BY m."group", m.topic ORDER BY m.held_seconds DESC) = 1 AS holds_longest
      FROM measured m
  )
  SELECT r."group", r.topic, r.partition, r.lag, r.waits_seconds, r.total, r.held_seconds, r.is_unattended, r.is_detail, r.is_lag_uncertain
    FROM ranked r
   WHERE r.is_detail OR r.waits_longest OR r.holds_longest AND r.held_seconds > 0
   ORDER BY r."group", r.topic, r.partition
$$;

-- report_broker_activity: stores a broker's version, number of client connections and traffic counters.
--
-- Tables:    broker_registrations (written).
--
-- A broker calls it every two seconds while the values change, so an idle broker writes nothing.
CREATE OR REPLACE FUNCTION pgcursus_internal.report_broker_activity(
  _broker_id text, _version text, _clients int, _records_appended bigint, _records_delivered bigint,
  _bytes_delivered bigint)
RETURNS void
LANGUAGE sql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  UPDATE broker_registrations n
     SET version = _version, clients = _clients, records_appended = _records_appended,
         records_delivered = _records_delivered, bytes_delivered = _bytes_delivered, reported_at = clock_timestamp()
   WHERE n.broker_id = _broker_id
$$;

-- broker_stats: returns the last report_broker_activity() of each live broker.
--
-- Returns:   valid_at  the Unix time, in seconds, at which the counters had these values. An older report was still
--                      valid two seconds ago, because the broker would have replaced it otherwise.
-- Tables:    broker_registrations (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.broker_stats()
RETURNS TABLE (
  broker_id text, version text, clients int, valid_at float8, records_appended bigint, records_delivered bigint,
  bytes_delivered bigint)
LANGUAGE sql VOLATILE SECURITY DEFINER ROWS 10
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT n.broker_id, n.version, n.clients,
         extract(epoch FROM greatest(n.reported_at, clock_timestamp() - interval '2 seconds'))::float8,
         n.records_appended, n.records_delivered, n.bytes_delivered
    FROM broker_registrations n
   WHERE n.reported_at IS NOT NULL AND n.lock_key = ANY (live_broker_keys())
$$;

-- schedule_stats: returns the totals of all schedules, for metrics.
--
-- Returns:   total, failing, missed_runs; delay_seconds  the age of the oldest run that is due, or 0.
-- Tables:    schedule_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.schedule_stats(
  OUT total int, OUT failing int, OUT missed_runs bigint, OUT delay_seconds float8)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT count(*)::int, count(s.error)::int, coalesce(sum(s.missed_runs), 0)::bigint,
         greatest(extract(epoch FROM now() - min(s.next_run_at)), 0)::float8
    FROM schedule_definitions s
$$;

-- remote_storage_stats: returns the state of tiered storage, for metrics and warnings.
--
-- Returns:   overdue_deletions  the objects whose deletion delay has ended;
--            foreign_reason     why a live broker may only read its store, or NULL;
--            broker_stores      the live brokers' stores as text, if they differ or a necessary one is missing, or else NULL;
--            holder, held_topic  the group or queue that has kept the oldest uploaded segment in PostgreSQL for over ten
--                               minutes beyond its topic's local limits, or NULL.
-- Tables:    remote_store, remote_objects, broker_registrations, topic_definitions, partition_states, cleaner_states,
--            log_segments (read), and as local_readers().
CREATE OR REPLACE FUNCTION pgcursus_internal.remote_storage_stats(
  OUT overdue_deletions bigint, OUT foreign_reason text, OUT broker_stores text, OUT holder text,
  OUT held_topic text)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _has_topics CONSTANT boolean := EXISTS (SELECT FROM topic_definitions t WHERE t.is_tiered);
  _before     CONSTANT pg_catalog.timestamptz := now() - interval '10 minutes';
  _urls       pg_catalog.text[];
BEGIN
  overdue_deletions := 0;
  IF NOT _has_topics AND NOT EXISTS (SELECT FROM remote_store) THEN
    RETURN;
  END IF;
  overdue_deletions := (SELECT count(*) FROM remote_objects o WHERE o.retired_at <= (SELECT deletion_horizon()));

  _urls := array_remove(live_remote_storage_urls(), NULL);
  foreign_reason := (SELECT format('%s (broker %s)', n.remote_storage_problem, n.broker_id)
                       FROM broker_registrations n
                      WHERE n.remote_storage_problem IS NOT NULL AND n.lock_key = ANY (live_broker_keys())
                      ORDER BY n.broker_id
                      LIMIT 1);
  broker_stores := (SELECT string_agg(format('%s has %s', n.broker_id, coalesce(n.remote_storage_url, 'none')), ', '
                                      ORDER BY n.broker_id)
                      FROM broker_registrations n
                      JOIN unnest(live_broker_keys()) AS k (lock_key) USING (lock_key)
                    HAVING cardinality(_urls) > 1 OR (_has_topics AND bool_or(n.remote_storage_url IS NULL)));

  SELECT g.name, t.name INTO holder, held_topic
    FROM topic_definitions t
   CROSS JOIN LATERAL local_retention_rules(t) r
    JOIN partition_states p USING (log_id)
    JOIN cleaner_states u USING (log_id, partition)
   CROSS JOIN LATERAL (
      SELECT c.* FROM log_segments c
       WHERE c.log_id = p.log_id AND c.partition = p.partition AND c.base_offset >= p.earliest_offset
       ORDER BY c.base_offset
       LIMIT 1) s
   CROSS JOIN LATERAL (
      SELECT l.name
        FROM local_readers(p.log_id, p.partition, p.earliest_offset, s.end_offset) l
       WHERE s.end_offset <= p.remote_end_offset AND s.last_appended_at < _before
         AND (s.last_appended_at + bounded_interval(s.timestamp_lead_ms) + r.period < _before
              OR u.closed_bytes + u.active_bytes - s.byte_count >= r.size_limit)
       ORDER BY l.first_offset
       LIMIT 1) g
   WHERE p.remote_end_offset > p.earliest_offset
   ORDER BY s.last_appended_at
   LIMIT 1;
END
$$;

-- upload_lags (private): returns the upload lag of each log that has closed segments to upload.
--
-- Returns:   bytes    the size of those segments, without the part that is uploaded;
--            seconds  how long the oldest of them has been due, or 0. Without remote.copy.lag.ms, that is the age of its last
--                     record.
-- Tables:    cleaner_states, topic_definitions, log_segments (read), and as next_upload().
CREATE OR REPLACE FUNCTION pgcursus_internal.upload_lags()
RETURNS TABLE (log_id bigint, bytes bigint, seconds float8)
LANGUAGE plpgsql STABLE ROWS 100
AS $$
BEGIN
  RETURN QUERY
  SELECT u.log_id, sum(w.bytes)::bigint, extract(epoch FROM now() - least(min(n.due_at), now()))::float8
    FROM cleaner_states u
    JOIN topic_definitions t USING (log_id)
   CROSS JOIN LATERAL next_upload(t, u) n
   CROSS JOIN LATERAL (
      SELECT sum(s.byte_count::numeric * (s.end_offset - greatest(s.base_offset, n.base_offset)) / (s.end_offset - s.base_offset))
        FROM log_segments s
       WHERE s.log_id = u.log_id AND s.partition = u.partition AND s.base_offset >= (n.segment).base_offset) AS w (bytes)
   WHERE u.transfer_at IS NOT NULL AND n.due_at IS NOT NULL
   GROUP BY u.log_id;
END
$$;
