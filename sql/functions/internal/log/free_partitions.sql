-- free_partitions: reports which of the given partitions are not locked.
--
-- Arguments: _log_ids, _partitions  the partitions to test, as parallel arrays.
-- Returns:   the 1-based array indexes of the free partitions, which stay locked until the transaction ends.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.free_partitions(_log_ids bigint[], _partitions int[])
RETURNS SETOF int
LANGUAGE sql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT p.ordinal::int
    FROM unnest(_log_ids, _partitions) WITH ORDINALITY AS p (log_id, partition, ordinal)
   WHERE pg_try_advisory_xact_lock(partition_lock_key(p.log_id, p.partition))
$$;
