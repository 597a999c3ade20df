-- group_lag_stats: returns consumer lag per group and partition, for metrics.
--
-- Arguments: _max_count  the maximum number of rows; those with the highest lag are kept.
-- Returns:   waits_seconds  the age of the first unread record, or 0. For a queue, that of oldest_waiting_at in the view queues;
--            total          the number of rows without the limit;
--            held_seconds   how long a queue's unsettled jobs have held back retention or compaction, or 0;
--            is_unattended  whether records are waiting although the group has no member and has made no progress for two
--                           minutes. Progress and running jobs count because SQL and REST consumers are not members.
-- Tables:    topic_definitions, partition_states, record_batches, transaction_states, and as the views group_lag, groups
--            and queues (read).
--
-- Many consumers never commit past a last transaction marker, so markers and aborted records do not count as unread,
-- unless they are offloaded.
CREATE OR REPLACE FUNCTION pgcursus_internal.group_lag_stats(_max_count int)
RETURNS TABLE (
  "group" text, topic text, partition int, lag bigint, waits_seconds float8, total bigint, held_seconds float8,
  is_unattended boolean)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  WITH queue_partitions AS MATERIALIZED (
    SELECT e."group", e.topic, e.partition, e.taken, e.delayed, e.oldest_waiting_at FROM every_queue e WHERE e.waiting + e.taken + e.delayed > 0
  )
  SELECT l."group", l.topic, l.partition, l.lag,
         coalesce(extract(epoch FROM clock_timestamp() - least(
           (SELECT b.appended_at FROM append_time_at(t.log_id, l.partition, u.first_unread) b WHERE u.first_unread IS NOT NULL),
           q.oldest_waiting_at))::float8, 0),
         l.total,
         coalesce((SELECT extract(epoch FROM clock_timestamp() - min(h.held_since))::float8
                     FROM queue_holds h
                     JOIN group_definitions d USING (group_id)
                    WHERE h.log_id = t.log_id AND h.partition = l.partition AND d.name = l."group"), 0),
         CASE WHEN NOT s.is_stalled OR bool_or(q.taken > 0) OVER (PARTITION BY l."group") THEN false
              ELSE NOT EXISTS (SELECT FROM group_definitions d, live_members(d.group_id) WHERE d.name = l."group")
                   -- In an ordered queue, the waiting jobs may have the key of a job in a backoff.
                   AND (coalesce(q.delayed, 0) = 0 OR (SELECT NOT p.is_ordered FROM queue_policy(l."group") p))
         END
    FROM (SELECT g.*, count(*) OVER () AS total, max(g.committed_at) OVER (PARTITION BY g."group") AS active_at
            FROM every_group_lag g
           ORDER BY g.lag DESC, g."group", g.topic, g.partition
           LIMIT _max_count) l
    JOIN topic_definitions t ON t.name = l.topic
    LEFT JOIN queue_partitions q ON q."group" = l."group" AND q.topic = l.topic AND q.partition = l.partition
   CROSS JOIN LATERAL greatest(l.committed, l.earliest_offset) AS f (from_offset)
   CROSS JOIN LATERAL (
      SELECT CASE WHEN l.lag = 0 OR q."group" IS NOT NULL THEN NULL
                  WHEN f.from_offset < (SELECT p.earliest_offset FROM partition_states p
                                         WHERE p.log_id = t.log_id AND p.partition = l.partition) THEN f.from_offset
                  ELSE (SELECT greatest(b.base_offset, f.from_offset)
                          FROM record_batches b
                         WHERE b.log_id = t.log_id AND b.partition = l.partition AND b.last_offset >= f.from_offset
                           AND b.base_offset >= (SELECT coalesce(batch_start(t.log_id, l.partition, f.from_offset), f.from_offset))
                           AND b.kind = batch_kind('data') AND b.record_count > 0
                           AND (b.transaction_id IS NULL
                                OR (SELECT x.state <> 'aborted' FROM transaction_states x WHERE x.transaction_id = b.transaction_id))
                         ORDER BY b.base_offset
                         LIMIT 1) END
      OFFSET 0) u (first_unread)
   CROSS JOIN LATERAL (
      SELECT (u.first_unread IS NOT NULL OR q.oldest_waiting_at IS NOT NULL)
             AND (l.active_at > clock_timestamp() - interval '2 minutes') IS NOT TRUE
      OFFSET 0) s (is_stalled)
   ORDER BY l."group", l.topic, l.partition
$$;
