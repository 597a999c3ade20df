-- partition_end: the log end offset of a partition, which is the offset of its next record.
--
-- Arguments: _log_id, _partition.
-- Returns:   the offset; NULL when the partition does not exist.
-- Errors:    none.
-- Tables:    as partition_tail().
--
-- SECURITY DEFINER and granted to readers because the public views call it.
CREATE OR REPLACE FUNCTION pgcursus_internal.partition_end(_log_id bigint, _partition int)
RETURNS bigint
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  RETURN (SELECT t.end_offset FROM partition_tail(_log_id, _partition) t);
END
$$;
