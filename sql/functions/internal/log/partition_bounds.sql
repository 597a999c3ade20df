-- partition_bounds: the bounds of several partitions, in one snapshot, for fetches that have not read them.
--
-- Arguments: _log_ids, _partitions  the partitions, as parallel arrays.
-- Returns:   one row per pair, in order, with the offsets as in fetch_batches(). They are NULL if no topic has the log.
-- Errors:    none.
-- Tables:    topic_definitions (read), and as partition_tail() and first_unstable_offset().
CREATE OR REPLACE FUNCTION pgcursus_internal.partition_bounds(_log_ids bigint[], _partitions int[])
RETURNS TABLE (earliest_offset bigint, end_offset bigint, stable_offset bigint)
LANGUAGE plpgsql STABLE SECURITY DEFINER ROWS 100
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
BEGIN
  RETURN QUERY
  SELECT b.*
    FROM unnest(_log_ids, _partitions) WITH ORDINALITY AS w (log_id, partition, ordinal)
    LEFT JOIN LATERAL (
           SELECT p.earliest_offset, p.high_watermark,
                  least((SELECT u.first_offset FROM first_unstable_offset(w.log_id, w.partition) u), p.committed_limit)
             FROM partition_tail(w.log_id, w.partition) p
            WHERE EXISTS (SELECT FROM topic_definitions t WHERE t.log_id = w.log_id)
           OFFSET 0) b ON true  -- not flattened, so that each partition is an index lookup
   ORDER BY w.ordinal;
END
$$;
