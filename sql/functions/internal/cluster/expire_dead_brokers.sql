-- expire_dead_brokers: housekeeping step that marks dead brokers and deletes them after _expiration_ms.
--
-- Returns:   done  the number of rows changed; more  always false.
-- Tables:    broker_registrations (written).
--
-- A broker that registers again either locks its row first and is seen as alive, or finds it deleted and retries.
CREATE OR REPLACE FUNCTION pgcursus_internal.expire_dead_brokers(_expiration_ms bigint, OUT done bigint, OUT more boolean)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _changed bigint;
BEGIN
  more := false;
  UPDATE broker_registrations n SET lost_at = clock_timestamp()
   WHERE n.lost_at IS NULL AND n.lock_key <> ALL (live_broker_keys());
  GET DIAGNOSTICS done = ROW_COUNT;
  DELETE FROM broker_registrations n
   WHERE n.lost_at < clock_timestamp() - _expiration_ms * interval '1 millisecond'
     AND n.lock_key <> ALL (live_broker_keys());
  GET DIAGNOSTICS _changed = ROW_COUNT;
  done := done + _changed;
END
$$;
