-- sum_batch_bytes: adds up the sizes of a partition's batches from an offset on, for the view current_log_ends.
--
-- Tables:    record_batches (read).
--
-- It is rarely called. As a subquery, its estimated cost would grow with the storage tables, and make PostgreSQL compile
-- every query on the view (JIT), which takes seconds. SECURITY DEFINER and granted to readers because the view topics calls it.
CREATE OR REPLACE FUNCTION pgcursus_internal.sum_batch_bytes(_log_id bigint, _partition int, _from_offset bigint)
RETURNS bigint
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  RETURN (SELECT coalesce(sum(b.byte_count), 0)
            FROM record_batches b
           WHERE b.log_id = _log_id AND b.partition = _partition AND b.base_offset >= _from_offset);
END
$$;
