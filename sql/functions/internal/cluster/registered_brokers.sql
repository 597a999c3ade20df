-- registered_brokers: lists the registered brokers, ordered bytewise by ID.
--
-- Returns:   last_seen is the time when a broker's failure was detected, or else the current time.
-- Tables:    broker_registrations (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.registered_brokers()
RETURNS TABLE (broker_id text, address text, started_at timestamptz, last_seen timestamptz, is_alive boolean,
               listeners jsonb)
LANGUAGE sql VOLATILE SECURITY DEFINER ROWS 10
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT n.broker_id, n.address, n.started_at,
         CASE WHEN live.yes THEN clock_timestamp() ELSE coalesce(n.lost_at, clock_timestamp()) END,
         live.yes, n.listeners
    FROM broker_registrations n
   CROSS JOIN (SELECT live_broker_keys() AS keys) k
   CROSS JOIN LATERAL (SELECT n.lock_key = ANY (k.keys) AS yes) live
   ORDER BY n.broker_id
$$;
