-- compaction_backlog: the bytes of a partition that are due for compaction, and that no pass has seen yet.
--
-- Arguments: _topic  a compacted topic; _partition; _dirty_ratio, _segment_bytes, _roll_ms  as compact_logs().
-- Returns:   one row. It counts whole segments, and none that must wait: the active segment, those after the last stable
--            offset or within min.compaction.lag.ms, and all while the dirty ratio is not reached or a queue holds the pass.
-- Errors:    none.
-- Tables:    the view current_log_ends, cleaner_states, log_segments, record_batches, queue_holds (read), and as
--            unrolled_bytes().
--
-- It predicts the decisions of compact_partition() and is_worth_compacting(), and does not depend on housekeeping having
-- run. It has no SET clause, so that PostgreSQL inlines it into a query over many partitions.
CREATE OR REPLACE FUNCTION pgcursus_internal.compaction_backlog(
  _topic pgcursus_internal.topic_definitions, _partition int, _dirty_ratio double precision, _segment_bytes bigint, _roll_ms bigint)
RETURNS TABLE (bytes bigint)
LANGUAGE sql STABLE ROWS 1
AS $$
  WITH state AS MATERIALIZED (
    SELECT greatest(u.cleaned_offset, p.earliest_offset) AS dirty_offset,
           coalesce(u.indexed_offset, p.earliest_offset) AS indexed_offset,
           coalesce(u.active_base, p.earliest_offset) AS active_base,
           least(p.stable_offset, p.high_watermark) AS stable_offset,
           coalesce(u.closed_bytes, 0) AS closed_bytes,
           p.local_bytes, u.active_since, u.pass_end, u.keyed_bytes > u.latest_bytes AS has_removable
      FROM pgcursus_internal.current_log_ends p
      LEFT JOIN pgcursus_internal.cleaner_states u USING (log_id, partition)
     WHERE p.log_id = _topic.log_id AND p.partition = _partition
  ), dirty_segments AS (
    -- Compaction stops at the first segment that must wait.
    SELECT s.byte_count, s.end_offset > x.indexed_offset AS is_unindexed, s.base_offset < x.pass_end AS is_in_pass,
           bool_and(s.end_offset <= x.stable_offset
                    AND (coalesce(_topic.min_compaction_lag_ms, 0) = 0
                         OR pgcursus_internal.segment_time(s, now())
                            <= now() - pgcursus_internal.bounded_interval(_topic.min_compaction_lag_ms)))
             OVER (ORDER BY s.base_offset) AS is_cleanable
      FROM state x
      JOIN pgcursus_internal.log_segments s ON s.log_id = _topic.log_id AND s.partition = _partition
     WHERE x.dirty_offset < x.active_base AND s.end_offset > x.dirty_offset
  ), closed AS (
    SELECT coalesce(sum(s.byte_count) FILTER (WHERE s.is_cleanable), 0) AS dirty_bytes,
           coalesce(sum(s.byte_count) FILTER (WHERE s.is_cleanable AND s.is_unindexed), 0) AS unindexed_bytes,
           coalesce(sum(s.byte_count) FILTER (WHERE s.is_cleanable AND s.is_in_pass), 0) AS pass_bytes,
           coalesce(sum(s.byte_count) FILTER (WHERE NOT s.is_cleanable), 0) AS waiting_bytes
      FROM dirty_segments s
  ), unrolled AS MATERIALIZED (
    -- The conditions avoid the call unless a segment is due to roll.
    SELECT CASE WHEN x.active_base < x.stable_offset
                 AND (x.local_bytes - x.closed_bytes > pgcursus_internal.roll_bytes(_topic, _segment_bytes)
                      OR now() >= pgcursus_internal.roll_time(_topic, _partition, x.active_base, coalesce(x.active_since, f.appended_at), _roll_ms))
                THEN pgcursus_internal.unrolled_bytes(_topic, _partition, x.active_base, x.stable_offset, _segment_bytes, _roll_ms)
                ELSE 0 END AS bytes
      FROM state x
      LEFT JOIN LATERAL (
           SELECT b.appended_at
             FROM pgcursus_internal.record_batches b
            WHERE b.log_id = _topic.log_id AND b.partition = _partition AND b.base_offset >= x.active_base
              AND x.active_since IS NULL
            ORDER BY b.base_offset
            LIMIT 1) f ON true
  )
  SELECT CASE WHEN c.dirty_bytes + n.bytes = 0 THEN 0
              WHEN EXISTS (SELECT FROM pgcursus_internal.queue_holds h
                            WHERE h.log_id = _topic.log_id AND h.partition = _partition AND h.cleanup = 'compaction') THEN 0
              WHEN c.dirty_bytes + n.bytes
                   > coalesce(_topic.min_cleanable_dirty_ratio, _dirty_ratio) * (x.closed_bytes - c.waiting_bytes + n.bytes)
                OR (SELECT b.appended_at < now() - pgcursus_internal.bounded_interval(_topic.max_compaction_lag_ms)
                      FROM pgcursus_internal.record_batches b
                     WHERE b.log_id = _topic.log_id AND b.partition = _partition AND b.base_offset >= x.dirty_offset
                       AND _topic.max_compaction_lag_ms IS NOT NULL
                     ORDER BY b.base_offset
                     LIMIT 1)
              -- Indexed segments need no pass while all their keys are distinct.
              THEN n.bytes + CASE WHEN x.has_removable THEN c.dirty_bytes ELSE c.unindexed_bytes END
              ELSE c.pass_bytes END::bigint
    FROM state x, closed c, unrolled n
$$;
