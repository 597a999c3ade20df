-- lagging_partitions: the partitions in which a group has consumer lag, in the order in which to try them.
--
-- Arguments: _group_id, _log_id; _current  the partition that the caller has locked, or NULL.
-- Returns:   _current first, then the others, least recently committed first. A partition may turn out to be locked or
--            to have only uncommitted records.
-- Errors:    none.
-- Tables:    partition_states, offset_commits, newest_batches, record_batches (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.lagging_partitions(_group_id bigint, _log_id bigint, _current int)
RETURNS SETOF int
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET enable_seqscan = off
SET enable_bitmapscan = off
AS $$
BEGIN
  RETURN QUERY
  SELECT p.partition
    FROM partition_states p
    LEFT JOIN LATERAL (
          SELECT o.next_offset, o.committed_at
            FROM offset_commits o
           WHERE o.group_id = _group_id AND o.log_id = p.log_id AND o.partition = p.partition
           ORDER BY o.next_offset DESC
           LIMIT 1) done ON true
   WHERE p.log_id = _log_id
     AND greatest(done.next_offset, p.earliest_offset)
         < (SELECT t.high_watermark FROM partition_tail(p.log_id, p.partition) t)
   ORDER BY p.partition = _current DESC NULLS LAST, done.committed_at NULLS FIRST, p.partition;
END
$$;
