-- keep_group_offsets: prevents a group and its offsets from expiring for at least _retention_ms.
--
-- Tables:    group_definitions (written).
--
-- It adds an hour, so that a consumer that calls it with every commit updates the row only once an hour.
CREATE OR REPLACE FUNCTION pgcursus_internal.keep_group_offsets(_group text, _retention_ms bigint)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _until CONSTANT pg_catalog.timestamptz := clock_timestamp() + bounded_interval(_retention_ms);
BEGIN
  UPDATE group_definitions g SET kept_until = _until + interval '1 hour'
   WHERE g.name = _group AND g.registered AND (g.kept_until IS NULL OR g.kept_until < _until);
END
$$;
