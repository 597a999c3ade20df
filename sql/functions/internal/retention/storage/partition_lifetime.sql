-- partition_lifetime: which rows of a partition are retained, and for how long.
--
-- Arguments: _log_id, _partition.
-- Returns:   one row, or none if the log has been removed:
--            earliest_offset  the local log start offset;
--            removed_offset   rows below it are left to the storage tables. Retention has yet to see the rest of the rows below
--                             earliest_offset, and may have to update an index for them;
--            is_permanent     only an administrator removes records;
--            is_worth_merging merge_batches() applies, and the records are kept for more than a week;
--            compaction       changes whenever compaction removes records.
-- Errors:    none.
-- Tables:    topic_definitions, partition_states, cleaner_states, housekeeping_settings (read).
--
-- PostgreSQL inlines this function into the calling query, which a SET clause would prevent.
CREATE OR REPLACE FUNCTION pgcursus_internal.partition_lifetime(_log_id bigint, _partition int)
RETURNS TABLE (earliest_offset bigint, removed_offset bigint, is_permanent boolean, is_worth_merging boolean, compaction bigint[])
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT p.earliest_offset, least(p.earliest_offset, u.removed_offset),
         k.is_limited_by_time_only AND r.period = pgcursus_internal.bounded_interval(NULL),
         k.is_limited_by_time_only AND NOT t.event_sourcing AND r.period > interval '7 days',
         CASE WHEN u.indexed_offset IS NOT NULL THEN ARRAY[u.cleaned_offset, u.closed_bytes] END
    FROM pgcursus_internal.topic_definitions t
    JOIN pgcursus_internal.partition_states p ON p.log_id = _log_id AND p.partition = _partition
   CROSS JOIN pgcursus_internal.housekeeping_settings s
    LEFT JOIN pgcursus_internal.cleaner_states u ON u.log_id = _log_id AND u.partition = _partition
    LEFT JOIN LATERAL pgcursus_internal.retention_rules(t, s.log_retention_hours, s.log_retention_bytes) r ON true
   CROSS JOIN LATERAL (SELECT t.cleanup_policy = 'delete' AND NOT t.is_tiered AND r.size_limit IS NULL) AS k (is_limited_by_time_only)
   WHERE t.log_id = _log_id
  OFFSET 0  -- one lookup for each partition, whatever the statistics
$$;
