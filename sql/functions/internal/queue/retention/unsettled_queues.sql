-- unsettled_queues: returns the queues that have unsettled jobs below an offset of a partition, in the log.
--
-- Returns:   first_offset  of the first such job; next_offset  where the queue's undelivered jobs begin.
-- Tables:    group_definitions, group_configs, queue_positions, queue_deliveries, partition_states (read), and as
--            next_jobs().
--
-- A queue that has not polled the partition yet needs all of it, unless it is configured to start at the end. Redriven
-- jobs do not count, because they have copies.
CREATE OR REPLACE FUNCTION pgcursus_internal.unsettled_queues(_log_id bigint, _partition int, _end bigint)
RETURNS TABLE (group_id bigint, name text, max_hold_ms bigint, first_offset bigint, next_offset bigint)
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  RETURN QUERY
  SELECT g.group_id, g.name::text, s.max_hold_ms, u.first_offset, n.next_offset
    FROM topic_definitions t
    JOIN partition_states p ON p.log_id = t.log_id AND p.partition = _partition
    JOIN group_definitions g ON g.registered AND g.selector = 'queue' AND t.name = ANY (g.topics)
   CROSS JOIN LATERAL queue_policy(g.name) s
    LEFT JOIN LATERAL queue_position(g.group_id, _log_id, _partition) q ON true
   CROSS JOIN LATERAL (
         SELECT greatest(coalesce(q.next_offset, CASE WHEN s.from_end THEN _end END), p.earliest_offset)) AS n (next_offset)
   CROSS JOIN LATERAL (
         SELECT coalesce((SELECT lower(d.offsets * int8multirange(int8range(p.earliest_offset, NULL)))
                            FROM queue_deliveries d
                           WHERE d.log_id = _log_id AND d.partition = _partition AND d.group_id = g.group_id
                             AND d.first_offset >= greatest(q.rows_from, p.earliest_offset - q.widest_row)
                             AND d.first_offset < least(q.next_offset, _end)
                             AND NOT d.is_redriven AND upper(d.offsets) > p.earliest_offset
                           ORDER BY d.first_offset
                           LIMIT 1),
                         CASE WHEN n.next_offset < _end
                              THEN (SELECT lower(j.offsets)
                                      FROM next_jobs(g.group_id, _log_id, _partition, n.next_offset, _end, 1, 1) j) END)
         OFFSET 0) AS u (first_offset)
   WHERE t.log_id = _log_id AND u.first_offset < _end
   ORDER BY g.group_id;
END
$$;
