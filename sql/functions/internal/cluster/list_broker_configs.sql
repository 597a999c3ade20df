-- list_broker_configs: lists the configs that are set on a broker, and the defaults of all brokers.
--
-- Tables:    broker_configs (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.list_broker_configs(_broker int)
RETURNS TABLE (is_default boolean, name text, value text)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT c.broker = '', c.name, c.value::text FROM broker_configs c WHERE c.broker IN ('', _broker::text)
$$;
