-- The jobs and job counts of a queue, for the views and the metrics.
--
-- Problem
--   A queue's unsettled jobs are in queue_deliveries, the log, the outbox and delayed_records. Their numbers are polled
--   often, and counting the records of a large backlog in the log would be too slow.
--
-- Design
--   count_jobs() computes the backlog in the log from offsets, and subtracts the cancelled jobs. It adds the rows of
--   queue_deliveries (count_deliveries()) and the records that await the relay (count_unappended_jobs()).
--   queue_backlog() sums the partitions by topic, and adds the scheduled jobs and count_dead_letters().
--   unsettled_jobs() returns the jobs themselves, for the view jobs. See docs/internals/queues.md#state.
--
-- Invariants
--   * These functions are STABLE and lock no queue, so a job that moves between two places is counted once.
--   * They read queue_deliveries only through current_deliveries(), which stays within the position's bounds.
--   * The backlog in the log is an upper bound, because markers and aborted records also have offsets.
--   * visible_backlogs() and visible_jobs() authorize the ticket's role for both the group and the topic.

-- visible_backlogs: as queue_backlog(), for the topics that the role that _ticket proves may consume in the group.
--
-- Returns:   the columns of the view queue_backlogs.
-- Tables:    topic_definitions (read), and as queue_backlog() and queue_policy().
CREATE OR REPLACE FUNCTION pgcursus_internal.visible_backlogs(_ticket text, _group text)
RETURNS TABLE (
  topic text, scheduled bigint, waiting bigint, running bigint, retrying bigint, dead_letters bigint,
  has_more_dead_letters boolean, oldest_waiting_at timestamptz, paused boolean)
LANGUAGE plpgsql STABLE SECURITY DEFINER ROWS 1
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _caller CONSTANT pgcursus_internal.sql_caller := verified_caller(_ticket);
BEGIN
  IF find_denial(_caller, 'consume', 'group', _group) IS NOT NULL THEN
    RETURN;
  END IF;
  RETURN QUERY
  SELECT b.topic, b.scheduled, b.waiting, b.running, b.retrying, CASE WHEN l.is_denied IS NOT TRUE THEN b.dead_letters END,
         CASE WHEN l.is_denied IS NOT TRUE THEN b.has_more_dead_letters END, b.oldest_waiting_at, p.is_paused
    FROM (SELECT q.* FROM queue_backlog(_group) q OFFSET 0) b  -- OFFSET 0 authorizes only the queue's topics
   CROSS JOIN queue_policy(_group) p
    LEFT JOIN LATERAL (
      SELECT find_denial(_caller, 'fetch', 'topic', t.name, t) IS NOT NULL AS is_denied
        FROM dead_letter_topic_of(b.topic) t
      OFFSET 0) l ON true
   WHERE find_denial(_caller, 'consume', 'topic', b.topic) IS NULL;
END
$$;

-- queue_backlog: counts the jobs of a queue by topic and state.
--
-- Returns:   the columns of the view queue_backlogs from topic to oldest_waiting_at;
--            available, held_since  the columns waiting and held_since of the view queues;
--            delayed  the jobs in a backoff.
-- Tables:    group_definitions, topic_definitions, delayed_counts, delayed_count_changes, delayed_records (read), and as the
--            view queues, unappended_cancellations() and count_dead_letters().
--
-- A job whose backoff or lease has ended is available to workers, but its state is retrying.
CREATE OR REPLACE FUNCTION pgcursus_internal.queue_backlog(_group text)
RETURNS TABLE (
  topic text, scheduled bigint, waiting bigint, running bigint, retrying bigint, dead_letters bigint,
  has_more_dead_letters boolean, oldest_waiting_at timestamptz, available bigint, delayed bigint, held_since timestamptz)
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT q.topic,
         coalesce((SELECT c.record_count
                     FROM pgcursus_internal.delayed_counts c
                    WHERE c.log_id = t.log_id
                    ORDER BY c.version DESC
                    LIMIT 1), 0)
           + (SELECT coalesce(sum(c.change), 0)
                FROM pgcursus_internal.delivery_position() p, pgcursus_internal.uncounted_delayed_changes(p.horizon, NULL) c
               WHERE c.log_id = t.log_id)
           - q.due
           - (SELECT count(*)
                FROM pgcursus_internal.unappended_cancellations(g.group_id, t.log_id) c
               WHERE (SELECT r.deliver_at FROM pgcursus_internal.delayed_records r WHERE r.id = c.id) > statement_timestamp())
           + q.postponed,
         greatest(q.available + q.delayed - q.retrying, 0), q.running, q.retrying, d.dead_letters, d.has_more,
         q.oldest_waiting_at, q.available, q.delayed, q.held_since
    FROM (SELECT p.topic, sum(p.waiting)::bigint AS available, sum(p.taken)::bigint AS running,
                 sum(p.delayed - p.postponed)::bigint AS delayed, sum(p.retrying)::bigint AS retrying,
                 sum(p.postponed)::bigint AS postponed, sum(p.due)::bigint AS due,
                 min(p.oldest_waiting_at) AS oldest_waiting_at, min(p.held_since) AS held_since
            FROM pgcursus_internal.every_queue p
           WHERE p."group" = _group
           GROUP BY p.topic) q
    JOIN pgcursus_internal.topic_definitions t ON t.name = q.topic
    JOIN pgcursus_internal.group_definitions g ON g.name = _group
   CROSS JOIN LATERAL pgcursus_internal.count_dead_letters(_group, (SELECT l.name FROM pgcursus_internal.dead_letter_topic_of(q.topic) l)) d
$$;

-- count_jobs: counts the unsettled jobs of a queue's topic by partition, wherever they are stored.
--
-- Returns:   no rows unless the group is a queue of the topic. Otherwise a row for each partition:
--            waiting, taken, next_lease_expiry, delayed, oldest_waiting_at  as in the view queues;
--            first_offset, retrying, postponed  as in count_deliveries(); due  as in count_unappended_jobs().
-- Tables:    group_definitions, topic_definitions, queue_positions, job_outcomes, job_copies (read), and as
--            partition_tails(), count_deliveries(), count_unappended_jobs(), next_jobs() and append_time_at().
--
-- SECURITY DEFINER and granted to readers because the public views call it.
CREATE OR REPLACE FUNCTION pgcursus_internal.count_jobs(_group_id bigint, _log_id bigint)
RETURNS TABLE (
  partition int, waiting bigint, taken bigint, next_lease_expiry timestamptz, delayed bigint, oldest_waiting_at timestamptz,
  first_offset bigint, retrying bigint, postponed bigint, due bigint)
LANGUAGE plpgsql STABLE SECURITY DEFINER ROWS 1
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _partition_count int;
BEGIN
  SELECT t.partition_count INTO _partition_count
    FROM group_definitions g, topic_definitions t
   WHERE g.group_id = _group_id AND g.selector = 'queue' AND t.log_id = _log_id AND t.name = ANY (g.topics);
  IF NOT FOUND THEN
    RETURN;
  END IF;
  RETURN QUERY
  SELECT p.partition, l.waiting + d.waiting + coalesce(u.waiting, 0), d.taken, d.next_lease_expiry, d.delayed,
         least(u.oldest_waiting_at, d.retry_at,
               CASE WHEN f.first_waiting >= p.earliest_offset
                    THEN (SELECT a.appended_at FROM append_time_at(_log_id, p.partition, f.first_waiting) a)
                    ELSE (SELECT record_timestamp(r.unix_ms)  -- a redriven job can outlive its record
                            FROM job_copies r
                           WHERE r.log_id = _log_id AND r.partition = p.partition AND r.group_id = _group_id
                             AND r.record_offset = f.first_waiting AND f.first_waiting IS NOT NULL) END),
         d.first_offset, d.retrying, d.postponed, coalesce(u.due, 0)
    FROM (SELECT s.partition, s.earliest_offset, s.end_offset,
                 greatest((SELECT q.next_offset FROM queue_position(_group_id, _log_id, s.partition) q), s.earliest_offset) AS next_offset
            FROM topic_tails(_log_id, _partition_count) s
          OFFSET 0) p
    LEFT JOIN count_unappended_jobs(_group_id, _log_id) u ON u.partition = p.partition
   CROSS JOIN LATERAL count_deliveries(_group_id, _log_id, p.partition, p.earliest_offset) d
   CROSS JOIN LATERAL (
      SELECT greatest(p.end_offset - p.next_offset, 0) - count(*) AS waiting
        FROM job_outcomes o
       WHERE o.log_id = _log_id AND o.partition = p.partition AND o.record_offset >= p.next_offset
         AND o.group_id = _group_id AND o.outcome = 'cancelled') l
   CROSS JOIN LATERAL (
      SELECT coalesce(d.first_waiting, (SELECT lower(n.offsets)
                                          FROM next_jobs(_group_id, _log_id, p.partition, p.next_offset, p.end_offset, 1, 1) n
                                         WHERE l.waiting > 0))
      OFFSET 0) AS f (first_waiting);
END
$$;

-- count_deliveries: sums up the rows of queue_deliveries of a queue's partition, for monitoring.
--
-- Arguments: _earliest  the local log start offset. Prefetched jobs below it count only as unsettled.
-- Returns:   one row: unsettled  all jobs; first_offset  the first of them;
--            taken, waiting, delayed, next_lease_expiry  their share of these columns of the view queues;
--            retrying, postponed  the jobs whose delivery_state() is retrying or scheduled;
--            first_waiting  the first job without a lease or backoff; retry_at  the earliest lease or backoff that has ended.
-- Tables:    as current_deliveries().
--
-- Of the backlog of a key, it reads only the first row. The position has the number of those jobs.
CREATE OR REPLACE FUNCTION pgcursus_internal.count_deliveries(
  _group_id bigint, _log_id bigint, _partition int, _earliest bigint,
  OUT unsettled bigint, OUT first_offset bigint, OUT taken bigint, OUT waiting bigint, OUT delayed bigint,
  OUT next_lease_expiry timestamptz, OUT retrying bigint, OUT postponed bigint, OUT first_waiting bigint, OUT retry_at timestamptz)
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _now         CONSTANT timestamptz := clock_timestamp();
  _has_backlog boolean;
BEGIN
  SELECT coalesce(sum(j.count), 0)::bigint, min(j.first_offset),
         coalesce(sum(j.count) FILTER (WHERE j.leased_until > _now), 0)::bigint,
         coalesce(sum(j.count) FILTER (WHERE j.due_at <= _now AND NOT j.is_deleted), 0)::bigint,
         coalesce(sum(j.count) FILTER (WHERE j.available_at > _now), 0)::bigint,
         min(j.leased_until) FILTER (WHERE j.leased_until > _now),
         coalesce(sum(j.count) FILTER (WHERE j.state = 'retrying'), 0)::bigint,
         coalesce(sum(j.count) FILTER (WHERE j.state = 'scheduled'), 0)::bigint,
         min(j.first_offset) FILTER (WHERE j.due_at = '-infinity' AND NOT j.is_deleted),
         min(j.due_at) FILTER (WHERE j.due_at > '-infinity' AND j.due_at <= _now), bool_or(j.count = 0)
    INTO unsettled, first_offset, taken, waiting, delayed, next_lease_expiry, retrying, postponed, first_waiting, retry_at, _has_backlog
    FROM (SELECT CASE WHEN d.is_blocked AND d.is_prefetched THEN 0 ELSE count_offsets(d.offsets) END AS count, lower(d.offsets) AS first_offset,
                 greatest(d.leased_until, CASE s.state WHEN 'running' THEN s.until END) AS leased_until,
                 d.available_at, greatest(d.leased_until, s.until, nullif(d.available_at, ended_backoff()), '-infinity') AS due_at, s.state,
                 d.is_prefetched AND d.first_offset < _earliest AS is_deleted
            FROM current_deliveries(_group_id, _log_id, _partition, _backlog_rows => 1) d, delivery_state(d, _now) s
          OFFSET 0) j;
  IF _has_backlog THEN
    SELECT unsettled + b.job_count, waiting + b.job_count - b.deleted INTO unsettled, waiting
      FROM queue_position(_group_id, _log_id, _partition) q
     CROSS JOIN LATERAL (
        SELECT q.backlog_count + (SELECT coalesce(sum(c.backlog_change), 0)
                                    FROM pending_changes(_group_id, _log_id, _partition, q.changes_horizon) c) AS job_count,
               (SELECT coalesce(sum(count_offsets(d.offsets * int8multirange(int8range(NULL, _earliest)))), 0)::bigint
                  FROM deliveries_in(q, int8multirange(int8range(least(q.rows_from, _earliest), _earliest))) d
                 WHERE d.is_blocked AND d.is_prefetched) AS deleted
        OFFSET 0) b;
  END IF;
END
$$;

-- visible_jobs: as unsettled_jobs(), or no rows unless the role that _ticket proves may consume the topic in the group.
--
-- Tables:    group_definitions, topic_definitions (read), and as unsettled_jobs().
--
-- In a select list, an SQL function returns its rows one at a time instead of storing them all first.
CREATE OR REPLACE FUNCTION pgcursus_internal.visible_jobs(_ticket text, _group text, _topic text, _part text)
RETURNS SETOF pgcursus_internal.unsettled_job
LANGUAGE sql STABLE SECURITY DEFINER ROWS 300
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT j.*
    FROM (SELECT g.group_id, t.log_id
            FROM verified_caller(_ticket) c, group_definitions g, topic_definitions t, batch_storage_guard
           WHERE g.name = _group AND g.registered AND g.selector = 'queue' AND t.name = _topic AND t.name = ANY (g.topics)
             AND coalesce(find_denial(c, 'consume', 'group', g.name), find_denial(c, 'consume', 'topic', t.name, t)) IS NULL
          OFFSET 0) q
   CROSS JOIN LATERAL unsettled_jobs(q.group_id, q.log_id, ARRAY[_part]) j
$$;

-- unappended_cancellations (private): returns the jobs of a topic that a queue has cancelled and that have not reached the log.
--
-- Tables:    partition_states, job_outcomes (read).
--
-- There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.unappended_cancellations(_group_id bigint, _log_id bigint)
RETURNS TABLE (id bigint)
LANGUAGE sql STABLE
AS $$
  SELECT c.job_id
    FROM pgcursus_internal.partition_states p
   CROSS JOIN LATERAL (
      SELECT o.job_id
        FROM pgcursus_internal.job_outcomes o
       WHERE o.log_id = _log_id AND o.partition = p.partition AND o.group_id = _group_id AND o.record_offset IS NULL
         AND o.outcome = 'cancelled'
       ORDER BY o.record_offset) c  -- selects the index
   WHERE p.log_id = _log_id
$$;

-- count_dead_letters (private): counts the dead letters of a queue that have not been redriven or discarded.
--
-- Arguments: _letters  the dead-letter topic, which need not exist.
-- Returns:   dead_letters  includes forged ones; has_more  it is a lower bound.
-- Tables:    topic_definitions (read), and as dead_letter_offsets() and unrelayed_records().
--
-- A call examines at most 10,000 records in the log, and as many in the outbox.
CREATE OR REPLACE FUNCTION pgcursus_internal.count_dead_letters(
  _group text, _letters text, OUT dead_letters bigint, OUT has_more boolean)
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _max_count CONSTANT int := 10000;
  _log_id    CONSTANT bigint := (SELECT t.log_id FROM topic_definitions t WHERE t.name = _letters);
BEGIN
  IF _log_id IS NULL THEN
    SELECT 0::bigint, false INTO dead_letters, has_more;
    RETURN;
  END IF;
  SELECT count_offsets(l.offsets) + o.own, l.stopped_at IS NOT NULL OR o.examined = _max_count
    INTO dead_letters, has_more
    FROM dead_letter_offsets(_group, _log_id, NULL, _max_count) l,
         (SELECT count(*) AS examined, count(*) FILTER (WHERE has_failed_in(r.headers, _group)) AS own
            FROM (SELECT u.headers FROM unrelayed_records(_log_id, 0) u LIMIT _max_count) r) o;
END
$$;

-- count_unappended_jobs (private): counts the waiting jobs of a queue's topic that no relay has appended to the log yet.
--
-- Returns:   a row for each partition that has such records, in the outbox or among the delayed ones that are due:
--            waiting  those that the queue has not cancelled; oldest_waiting_at  when the first was published or due;
--            due      the delayed records that are due, including cancelled ones.
-- Tables:    partition_states, job_outcomes, delayed_records (read), and as unrelayed_records().
--
-- It reads each of these records once. There are many only while no relay runs. No index has the delayed records of a
-- partition, so a call covers the whole topic.
CREATE OR REPLACE FUNCTION pgcursus_internal.count_unappended_jobs(_group_id bigint, _log_id bigint)
RETURNS TABLE (partition int, waiting bigint, oldest_waiting_at timestamptz, due bigint)
LANGUAGE plpgsql STABLE ROWS 1
AS $$
BEGIN
  RETURN QUERY
  SELECT r.partition, count(*) FILTER (WHERE NOT r.is_cancelled), min(r.since) FILTER (WHERE NOT r.is_cancelled),
         count(*) FILTER (WHERE r.is_delayed)
    FROM (SELECT u.partition, u.since, u.is_delayed,
                 -- The array makes the planner expect few rows, and therefore hash them.
                 u.id IN (SELECT unnest(ARRAY(SELECT c.id FROM unappended_cancellations(_group_id, _log_id) c))) AS is_cancelled
            FROM (SELECT p.partition, coalesce(o.delayed_id, o.id) AS id, o.staged_at AS since, false AS is_delayed
                    FROM partition_states p, unrelayed_records(_log_id, p.partition) o
                   WHERE p.log_id = _log_id
                   UNION ALL
                  SELECT d.partition, d.id, d.deliver_at, true
                    FROM delayed_records d
                   WHERE d.log_id = _log_id AND d.partition >= 0  -- selects the index
                     AND d.deliver_at BETWEEN (SELECT earliest_due_time()) AND statement_timestamp()) u
          OFFSET 0) r
   GROUP BY r.partition;
END
$$;

-- unsettled_jobs (private): returns the rows of the view jobs for one queue and log: delivered jobs first, and scheduled ones last.
--
-- Arguments: _parts  delivered: the jobs with a row in queue_deliveries, in any state; waiting, scheduled: the other jobs.
-- Tables:    queue_deliveries, queue_positions, partition_states, outbox_records, delayed_records, job_outcomes (read),
--            and as queued_jobs() and next_jobs().
--
-- There is no SET clause, so that it can be inlined. A condition on the state then removes the other branches, and the
-- backlog is read 1,000 jobs at a time, so a LIMIT ends the work.
CREATE OR REPLACE FUNCTION pgcursus_internal.unsettled_jobs(
  _group_id bigint, _log_id bigint, _parts text[] DEFAULT '{delivered,waiting,scheduled}')
RETURNS SETOF pgcursus_internal.unsettled_job
LANGUAGE sql STABLE
AS $$
  SELECT j.id, s.state, s.attempts, s.error, s.until, d.partition, j.record_offset, j.key, j.payload, j.created_at,
         j.event_type, j.metadata, j.headers
    FROM pgcursus_internal.partition_states p
   CROSS JOIN LATERAL pgcursus_internal.current_deliveries(_group_id, _log_id, p.partition) d
   CROSS JOIN LATERAL pgcursus_internal.delivery_state(d, statement_timestamp()) s
   CROSS JOIN LATERAL pgcursus_internal.queued_jobs(_group_id, _log_id, d.partition, d.offsets, d.has_copy) j
   WHERE 'delivered' = ANY (_parts) AND p.log_id = _log_id AND (d.has_copy OR j.record_offset >= p.earliest_offset)
   UNION ALL
  SELECT j.id, 'waiting', 0, NULL, NULL, p.partition, j.record_offset, j.key, j.payload, j.created_at, j.event_type,
         j.metadata, j.headers
    FROM pgcursus_internal.partition_states p
   CROSS JOIN LATERAL pgcursus_internal.partition_tail(_log_id, p.partition) t
    LEFT JOIN LATERAL pgcursus_internal.queue_position(_group_id, _log_id, p.partition) q ON true
   CROSS JOIN LATERAL (
      WITH RECURSIVE steps (offsets, next_offset) AS (
        SELECT int8multirange(), greatest(q.next_offset, t.earliest_offset)
         UNION ALL
        SELECT n.offsets, n.next_offset
          FROM steps s, pgcursus_internal.next_jobs(_group_id, _log_id, p.partition, s.next_offset, t.committed_limit, 1000, 16777216) n
         WHERE n.next_offset > s.next_offset)  -- it stops at the end, and at an open transaction
      SELECT s.offsets FROM steps s WHERE NOT isempty(s.offsets)) c
   CROSS JOIN LATERAL pgcursus_internal.queued_jobs(_group_id, _log_id, p.partition, c.offsets, false) j
   WHERE 'waiting' = ANY (_parts) AND p.log_id = _log_id
   UNION ALL
  SELECT r.id, r.state, 0, NULL, r.deliver_at, r.partition, NULL, r.key, r.payload,
         coalesce(pgcursus_internal.record_timestamp(r.created_at), r.staged_at), r.event_type, r.metadata,
         CASE WHEN r.headers IS NOT NULL
              THEN pgcursus_internal.other_headers(r.headers, r.event_type, r.schema_version, r.aggregate_version, r.metadata) END
    FROM (SELECT coalesce(o.delayed_id, o.id) AS id, 'waiting' AS state, NULL::timestamptz AS deliver_at, o.partition, o.key,
                 o.payload, o.created_at, o.staged_at, o.event_type, o.metadata, o.headers, o.schema_version, o.aggregate_version
            FROM pgcursus_internal.partition_states p, pgcursus_internal.unrelayed_records(_log_id, p.partition) o
           WHERE p.log_id = _log_id
           UNION ALL
          SELECT d.id, 'waiting', NULL, d.partition, d.key, d.payload, d.created_at, d.staged_at, d.event_type,
                 d.metadata, d.headers, d.schema_version, d.aggregate_version
            FROM pgcursus_internal.delayed_records d
           WHERE d.log_id = _log_id AND d.partition >= 0  -- selects the index
             AND d.deliver_at BETWEEN (SELECT pgcursus_internal.earliest_due_time()) AND statement_timestamp()
           UNION ALL
          SELECT d.id, 'scheduled', d.deliver_at, d.partition, d.key, d.payload, d.created_at, d.staged_at, d.event_type,
                 d.metadata, d.headers, d.schema_version, d.aggregate_version
            FROM pgcursus_internal.delayed_records d
           WHERE d.log_id = _log_id AND d.partition >= 0  -- selects the index
             AND d.deliver_at > statement_timestamp()) r
   WHERE r.state = ANY (_parts)
     AND NOT EXISTS (SELECT FROM pgcursus_internal.job_outcomes o
                      WHERE o.log_id = _log_id AND o.job_id = r.id AND o.group_id = _group_id
                     OFFSET 0)  -- one lookup for each job
$$;
