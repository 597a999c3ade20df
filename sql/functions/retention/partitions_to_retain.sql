-- partitions_to_retain: the partitions from one on, and whether retention has anything to do there.
--
-- Arguments: _log_id, _partition  the first; _hours, _bytes, _roll_ms  as retain_logs() has them.
-- Returns:   a row each, in their order.
-- Errors:    none.
-- Tables:    partition_states, topic_definitions, record_batches, log_upkeep, log_segments (read).
--
-- Most have nothing to do, and to begin a query costs many times more than to look at one of them. So it is one query for
-- all, which PostgreSQL puts in place of the call, and of which the caller takes as many rows as it has time for.
CREATE OR REPLACE FUNCTION pgcursus.partitions_to_retain(
  _log_id bigint, _partition int, _hours bigint, _bytes bigint, _roll_ms bigint)
RETURNS TABLE (log_id bigint, partition int, is_due boolean)
LANGUAGE sql STABLE
AS $$
  SELECT p.log_id, p.partition, EXISTS (
           SELECT
             FROM pgcursus.topic_definitions t
            CROSS JOIN (
                  SELECT b.base_offset, b.last_offset, b.record_count
                    FROM pgcursus.record_batches b
                   WHERE b.log_id = p.log_id AND b.partition = p.partition
                   ORDER BY b.base_offset DESC
                   LIMIT 1) l
             LEFT JOIN pgcursus.log_upkeep u ON u.log_id = p.log_id AND u.partition = p.partition
             LEFT JOIN (
                  SELECT s.last_appended_at
                    FROM pgcursus.log_segments s
                   WHERE s.log_id = p.log_id AND s.partition = p.partition AND s.base_offset >= p.earliest_offset
                   ORDER BY s.base_offset
                   LIMIT 1) oldest ON t.cleanup_policy <> 'compact'
            WHERE t.log_id = p.log_id
              AND (u.log_id IS NULL
                   OR l.last_offset >= u.measured_offset
                   OR u.active_since + _roll_ms * interval '1 millisecond' <= clock_timestamp()
                   OR (u.removed_offset < p.earliest_offset AND (l.base_offset > u.removed_offset OR l.record_count > 0))
                   OR (oldest.last_appended_at IS NOT NULL
                       AND (oldest.last_appended_at < pgcursus.retained_since(t.retention_ms, t.retention_hours, _hours)
                            OR coalesce(nullif(t.retention_bytes, 0), _bytes)
                               BETWEEN 0 AND u.closed_bytes + u.active_bytes - 1))))
    FROM pgcursus.partition_states p
   WHERE (p.log_id, p.partition) >= (_log_id, _partition)
   ORDER BY p.log_id, p.partition
$$;
