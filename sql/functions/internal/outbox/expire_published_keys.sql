-- expire_published_keys: a housekeeping step that deletes expired idempotency keys of published records.
--
-- Arguments: _ttl_ms  how long a key is kept.
-- Returns:   done  rows removed; more  whether there are more to remove.
-- Errors:    none.
-- Tables:    published_keys (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.expire_published_keys(_ttl_ms bigint, OUT done bigint, OUT more boolean)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _limit  CONSTANT int := 5000;
  _before pg_catalog.timestamptz := clock_timestamp() - least(_ttl_ms, 3153600000000) * interval '1 millisecond';
  _from   CONSTANT pg_catalog.timestamptz := sweep_start('pgcursus.keys_sweep');
  _last   pg_catalog.timestamptz;
BEGIN
  PERFORM set_config('synchronous_commit', 'off', true);
  WITH removed AS (
    DELETE FROM published_keys k
     WHERE k.ctid = ANY (ARRAY(SELECT o.ctid  -- not a join; see expire_producers()
                                 FROM published_keys o
                                WHERE o.published_at >= _from AND o.published_at < _before
                                ORDER BY o.published_at
                                LIMIT _limit
                                  FOR UPDATE SKIP LOCKED))
    RETURNING k.published_at
  )
  SELECT count(*), max(r.published_at) INTO done, _last FROM removed r;
  more := done = _limit;
  PERFORM end_sweep('pgcursus.keys_sweep', CASE WHEN more THEN _last ELSE _before END);
END
$$;
