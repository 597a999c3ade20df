-- lagging_partitions: the partitions in which a group has consumer lag or no offset, in the order in which to try them.
--
-- Arguments: _group_id, _log_id; _current  the partition that the caller has locked, or NULL.
-- Returns:   those without a committed offset first, then _current, then the others, least recently committed first.
--            A partition may turn out to be locked or to have only uncommitted records.
-- Errors:    none.
-- Tables:    partition_states, offset_commits, newest_batches, record_batches (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.lagging_partitions(_group_id bigint, _log_id bigint, _current int)
RETURNS TABLE (partition int, has_offset boolean)
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET enable_seqscan = off
SET enable_bitmapscan = off
AS $$
BEGIN
  RETURN QUERY
  SELECT p.partition, done.next_offset IS NOT NULL
    FROM partition_states p
    LEFT JOIN LATERAL (
          SELECT o.next_offset, o.committed_at
            FROM offset_commits o
           WHERE o.group_id = _group_id AND o.log_id = p.log_id AND o.partition = p.partition
           ORDER BY o.next_offset DESC
           LIMIT 1) done ON true
   WHERE p.log_id = _log_id
     AND (done.next_offset IS NULL
          OR done.next_offset < (SELECT t.high_watermark FROM partition_tail(p.log_id, p.partition) t))
   ORDER BY done.next_offset IS NOT NULL, p.partition = _current DESC NULLS LAST, done.committed_at, p.partition;
END
$$;
