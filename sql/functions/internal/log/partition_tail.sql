-- partition_tail: the log end offset of a partition, and the values that its next row depends on. partition_end()
-- wraps it for callers that need a scalar. partition_bounds() and current_log_ends repeat it for sets.
--
-- Arguments: _log_id, _partition.
-- Returns:   one row, or none when the partition does not exist:
--            earliest_offset  the local log start offset; log_start_offset  that of both tiers;
--            end_offset       the offset of the next record. It never decreases;
--            peak_timestamp   the greatest timestamp so far among the 65536 offsets that contain end_offset
--                             (record_batches.peak_timestamp); NULL when the next row is the first of them;
--            appended_at      the last row's append time, for is_partition_idle(); NULL unless the row is in
--              newest_batches;
--            end_position     the number of bytes appended so far (record_batches.end_position). It never decreases;
--            high_watermark   where consumers stop: end_offset, unless a synchronous standby may lack the last records;
--            committed_limit  the same for read_committed consumers, which also stop at the first open transaction;
--            first_epoch      the leader epoch in which the log began, if that was a truncation; else 0.
-- Errors:    none.
-- Tables:    partition_states, newest_batches (read), and as last_older_batch() and replication_limit().
--
-- Storage tables are truncated in any order, so the last row that still exists may be older than rows that are gone.
-- Every function that removes rows first raises partition_states.end_offset past them, and the end is the greater of
-- the two.
--
-- PostgreSQL inlines this function into the calling query, which a SET clause would prevent. OFFSET 0 keeps it from
-- searching the older storage tables once for each use of a column.
CREATE OR REPLACE FUNCTION pgcursus_internal.partition_tail(_log_id bigint, _partition int)
RETURNS TABLE (
  earliest_offset bigint, end_offset bigint, peak_timestamp bigint, appended_at timestamptz, end_position bigint,
  high_watermark bigint, committed_limit bigint, first_epoch int, log_start_offset bigint)
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT p.earliest_offset, e.end_offset,
         CASE WHEN l.last_offset IS NULL THEN (o.older).peak_timestamp
              ELSE pgcursus_internal.next_peak(l.base_offset, l.last_offset, l.peak_timestamp) END,
         l.appended_at,
         greatest(p.end_position, l.end_position, (o.older).end_position),
         greatest(p.earliest_offset,
                  least(e.end_offset, CASE WHEN e.has_standbys THEN pgcursus_internal.replication_limit(_log_id, _partition, false) END)),
         greatest(p.earliest_offset,
                  least(e.end_offset, CASE WHEN e.has_standbys THEN pgcursus_internal.replication_limit(_log_id, _partition, true) END)),
         p.first_epoch, p.log_start_offset
    FROM pgcursus_internal.partition_states p
    LEFT JOIN (
         SELECT b.base_offset, b.last_offset, b.end_position, b.peak_timestamp, b.appended_at
           FROM pgcursus_internal.newest_batches b
          WHERE b.log_id = _log_id AND b.partition = _partition
          ORDER BY b.base_offset DESC
          LIMIT 1) l ON true
   CROSS JOIN LATERAL (
         SELECT CASE WHEN l.last_offset IS NULL THEN pgcursus_internal.last_older_batch(_log_id, _partition) END AS older
         OFFSET 0) o
   CROSS JOIN LATERAL (
         SELECT greatest(p.end_offset, coalesce(l.last_offset + 1, (o.older).end_offset)) AS end_offset,
                current_setting('synchronous_standby_names') <> '' AS has_standbys) e
   WHERE p.log_id = _log_id AND p.partition = _partition
$$;
