-- trim_partitions: calls trim_partition() for several partitions, in lock order.
--
-- Arguments: _log_ids, _partitions, _offsets  parallel arrays of the arguments of trim_partition().
-- Returns:   one row per element; `ordinal` is its index from 1, the rest as trim_partition().
-- Errors:    none.
-- Tables:    as trim_partition().
--
-- Requires READ COMMITTED: it may wait for housekeeping, and must then see its changes.
CREATE OR REPLACE FUNCTION pgcursus_internal.trim_partitions(_log_ids bigint[], _partitions int[], _offsets bigint[])
RETURNS TABLE (ordinal int, earliest_offset bigint, is_beyond boolean)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _wanted pg_catalog.record;
BEGIN
  FOR _wanted IN
    SELECT w.*
      FROM unnest(_log_ids, _partitions, _offsets) WITH ORDINALITY AS w (log_id, partition, next_offset, ordinal)
     ORDER BY w.log_id, w.partition, w.ordinal
  LOOP
    ordinal := _wanted.ordinal::int;
    SELECT t.* INTO earliest_offset, is_beyond
      FROM trim_partition(_wanted.log_id, _wanted.partition, _wanted.next_offset) t;
    RETURN NEXT;
  END LOOP;
END
$$;
