-- append_time_at: the append time of the record at an offset, or of the last record before it.
--
-- Arguments: _log_id, _partition, _offset.
-- Returns:   the time, which in remote storage is the first one of the record's block; no row if no batch starts at or
--            before the offset.
-- Errors:    none.
-- Tables:    partition_states, record_batches, remote_objects (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.append_time_at(_log_id bigint, _partition int, _offset bigint)
RETURNS TABLE (appended_at timestamptz)
LANGUAGE sql STABLE ROWS 1
AS $$
  WITH offloaded AS (
    SELECT (r.block).first_appended_at
      FROM pgcursus_internal.partition_states p, pgcursus_internal.remote_blocks(_log_id, _partition, _offset, p.earliest_offset, 1) r
     WHERE p.log_id = _log_id AND p.partition = _partition AND _offset >= p.remote_start_offset AND _offset < p.earliest_offset)
  SELECT o.first_appended_at FROM offloaded o
   UNION ALL
  SELECT pgcursus_internal.append_time(b.appended_at, b.append_delays[coalesce(width_bucket(b.delta, b.offset_deltas), b.delta + 1)])
    FROM (SELECT r.appended_at, r.append_delays, r.offset_deltas, (least(_offset, r.last_offset) - r.base_offset)::int AS delta
            FROM pgcursus_internal.record_batches r
           WHERE r.log_id = _log_id AND r.partition = _partition AND r.base_offset <= _offset
           ORDER BY r.base_offset DESC
           LIMIT 1) b
   WHERE NOT EXISTS (SELECT FROM offloaded)
$$;
