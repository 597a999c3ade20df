-- unregister_broker: deletes a broker's registration. Called on the connection that holds it.
--
-- Tables:    broker_registrations, configured_limits (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.unregister_broker(_broker_id text)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  DELETE FROM broker_registrations n WHERE n.broker_id = _broker_id;
  DELETE FROM configured_limits c WHERE c.broker_id = _broker_id;
  PERFORM notify_brokers('control', 'brokers');
END
$$;
