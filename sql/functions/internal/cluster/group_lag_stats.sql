-- group_lag_stats: returns consumer lag per group and partition, for metrics.
--
-- Arguments: _max_count  the maximum number of rows; those with the highest lag are kept.
-- Returns:   waits_seconds  the age of the first unread record, or 0;
--            total          the number of rows without the limit;
--            held_seconds   how long a queue's unsettled jobs have held back retention or compaction, or 0.
-- Tables:    topic_definitions, record_batches, and as the view group_lag (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.group_lag_stats(_max_count int)
RETURNS TABLE ("group" text, topic text, partition int, lag bigint, waits_seconds float8, total bigint, held_seconds float8)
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
                    WHERE h.log_id = t.log_id AND h.partition = l.partition AND d.name = l."group"), 0)
    FROM (SELECT g.*, count(*) OVER () AS total
            FROM every_group_lag g
           ORDER BY g.lag DESC, g."group", g.topic, g.partition
           LIMIT _max_count) l
    JOIN topic_definitions t ON t.name = l.topic
   ORDER BY l."group", l.topic, l.partition
$$;
