-- group_lag_stats: returns consumer lag per group and partition, for metrics.
--
-- Arguments: _max_count  the maximum number of rows; those with the highest lag are kept.
-- Returns:   waits_seconds  the age of the first unread record, or 0;
--            total          the number of rows without the limit;
--            held_seconds   how long a queue's unsettled jobs have held back retention or compaction, or 0;
--            is_unattended  whether records are waiting although the group has no member and has made no progress for two
--                           minutes. Progress counts because SQL and REST consumers are not members.
-- Tables:    topic_definitions, record_batches, and as the views group_lag, groups and queues (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.group_lag_stats(_max_count int)
RETURNS TABLE (
  "group" text, topic text, partition int, lag bigint, waits_seconds float8, total bigint, held_seconds float8,
  is_unattended boolean)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET jit = off
AS $$
  SELECT l."group", l.topic, l.partition, l.lag,
         CASE WHEN l.lag > 0
              THEN coalesce(extract(epoch FROM clock_timestamp() -
                     (SELECT b.appended_at
                        FROM append_time_at(t.log_id, l.partition, greatest(l.committed, l.earliest_offset)) b))::float8, 0)
              ELSE 0 END,
         l.total,
         coalesce((SELECT extract(epoch FROM clock_timestamp() - min(h.held_since))::float8
                     FROM queue_holds h
                     JOIN group_definitions d USING (group_id)
                    WHERE h.log_id = t.log_id AND h.partition = l.partition AND d.name = l."group"), 0),
         CASE WHEN l.lag = 0 OR l.active_at > clock_timestamp() - interval '2 minutes' THEN false
              ELSE NOT EXISTS (SELECT FROM group_definitions d, live_members(d.group_id) WHERE d.name = l."group")
                   AND coalesce((SELECT q.waiting > 0 AND q.taken = 0
                                   FROM every_queue q
                                  WHERE q."group" = l."group" AND q.topic = l.topic AND q.partition = l.partition), true)
         END
    FROM (SELECT g.*, count(*) OVER () AS total, max(g.committed_at) OVER (PARTITION BY g."group") AS active_at
            FROM every_group_lag g
           ORDER BY g.lag DESC, g."group", g.topic, g.partition
           LIMIT _max_count) l
    JOIN topic_definitions t ON t.name = l.topic
   ORDER BY l."group", l.topic, l.partition
$$;
