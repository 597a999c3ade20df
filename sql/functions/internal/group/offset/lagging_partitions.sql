-- lagging_partitions: the partitions in which a group has consumer lag or no valid offset, in the order to try them.
--
-- Arguments: _group_id, _log_id; _current  the partition that the caller has locked, or NULL.
-- Returns:   those without a committed offset first, then _current, then the others, least recently committed first.
--            next_offset is the committed offset, and end_offset the log end offset.
--            A partition may turn out to be locked or to have only uncommitted records.
-- Errors:    none.
-- Tables:    partition_states, offset_commits, newest_batches, record_batches (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.lagging_partitions(_group_id bigint, _log_id bigint, _current int)
RETURNS TABLE (partition int, next_offset bigint, end_offset bigint)
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  RETURN QUERY
  SELECT p.partition, done.next_offset, t.end_offset
    FROM partition_states p
   CROSS JOIN LATERAL (SELECT e.high_watermark, e.end_offset FROM partition_tail(p.log_id, p.partition) e OFFSET 0) t
    LEFT JOIN LATERAL (
          SELECT o.next_offset, o.committed_at
            FROM offset_commits o
           WHERE o.group_id = _group_id AND o.log_id = p.log_id AND o.partition = p.partition
           ORDER BY o.next_offset DESC
           LIMIT 1) done ON true
   WHERE p.log_id = _log_id
     AND (done.next_offset IS NULL OR done.next_offset NOT BETWEEN t.high_watermark AND t.end_offset)
   ORDER BY done.next_offset IS NOT NULL, p.partition = _current DESC NULLS LAST, done.committed_at, p.partition;
END
$$;
