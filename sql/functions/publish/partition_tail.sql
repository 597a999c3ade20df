-- partition_tail: the log end offset of a partition, and the values that its next row depends on. This is the only
-- place that computes the end of a partition; partition_end() wraps it for callers that need a scalar.
--
-- Arguments: _log_id, _partition.
-- Returns:   one row, or none when the partition does not exist:
--            earliest_offset  the log start offset;
--            end_offset       the offset of the next record. It never decreases;
--            peak_timestamp   the greatest timestamp so far among the 65536 offsets that contain end_offset
--                             (record_batches.peak_timestamp); NULL when the next row is the first of them;
--            appended_at      of the last row, for is_pause(); NULL when that row is not in the newest slice;
--            record_bytes     the average size of the records in the last row; NULL without a row.
-- Errors:    none.
-- Tables:    partition_states, newest_batches (read), and as last_older_batch().
--
-- Slices are truncated in any order, so the last row that still exists may be older than rows that are gone. Every
-- function that removes rows first raises partition_states.end_offset past them, and the end is the greater of the two.
--
-- PostgreSQL inlines this function into the calling query, which a SET clause would prevent.
CREATE OR REPLACE FUNCTION pgcursus.partition_tail(_log_id bigint, _partition int)
RETURNS TABLE (
  earliest_offset bigint, end_offset bigint, peak_timestamp bigint, appended_at timestamptz, record_bytes float8)
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT p.earliest_offset, greatest(p.end_offset, l.last_offset + 1),
         -- A row without a peak may contain any timestamp.
         CASE WHEN (l.base_offset >> 16) = (greatest(p.end_offset, l.last_offset + 1) >> 16)
              THEN coalesce(l.peak_timestamp, 9223372036854775807) END,
         l.appended_at, l.byte_count::float8 / (l.last_offset - l.base_offset + 1)
    FROM pgcursus.partition_states p
    LEFT JOIN (
         (SELECT b.base_offset, b.last_offset, b.byte_count, b.peak_timestamp, b.appended_at
            FROM pgcursus.newest_batches b
           WHERE b.log_id = _log_id AND b.partition = _partition
           ORDER BY b.base_offset DESC
           LIMIT 1)
         UNION ALL
         SELECT o.*, NULL FROM pgcursus.last_older_batch(_log_id, _partition) o
         LIMIT 1) l ON true
   WHERE p.log_id = _log_id AND p.partition = _partition
$$;
