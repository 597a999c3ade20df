-- broker_stats: returns the last report_broker_activity() of each live broker.
--
-- Returns:   valid_at  the Unix time, in seconds, at which the counters had these values. An older report was still
--                      valid two seconds ago, because the broker would have replaced it otherwise.
-- Tables:    broker_registrations (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.broker_stats()
RETURNS TABLE (
  broker_id text, version text, clients int, valid_at float8, records_appended bigint, records_delivered bigint,
  bytes_delivered bigint)
LANGUAGE sql VOLATILE SECURITY DEFINER ROWS 10
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT n.broker_id, n.version, n.clients,
         extract(epoch FROM greatest(n.reported_at, clock_timestamp() - interval '2 seconds'))::float8,
         n.records_appended, n.records_delivered, n.bytes_delivered
    FROM broker_registrations n
   WHERE n.reported_at IS NOT NULL AND n.lock_key = ANY (live_broker_keys())
$$;
