-- partition_ends: the high watermarks of several partitions, in one snapshot.
--
-- Arguments: _log_ids, _partitions  the partitions, as parallel arrays.
-- Returns:   one row per pair; end_offset is NULL if no topic has the log. For a key-value bucket it is the last
--            revision plus one.
-- Errors:    none.
-- Tables:    kv_buckets, kv_entries (read), and as partition_bounds().
CREATE OR REPLACE FUNCTION pgcursus_internal.partition_ends(_log_ids bigint[], _partitions int[])
RETURNS TABLE (log_id bigint, partition int, end_offset bigint)
LANGUAGE plpgsql STABLE SECURITY DEFINER ROWS 100
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  RETURN QUERY
  SELECT w.log_id, w.partition,
         coalesce(w.end_offset, (SELECT coalesce((SELECT t.revision FROM kv_tail(b.bucket_id) t), 0) + 1
                                   FROM kv_buckets b
                                  WHERE b.bucket_id = w.log_id))
    FROM ROWS FROM (unnest(_log_ids), unnest(_partitions), partition_bounds(_log_ids, _partitions)) AS w (log_id, partition);
END
$$;
