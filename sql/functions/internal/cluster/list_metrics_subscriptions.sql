-- list_metrics_subscriptions: lists the subscriptions to client metrics by name, for the brokers' caches.
--
-- Tables:    metrics_subscriptions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.list_metrics_subscriptions()
RETURNS TABLE (name text, metrics text, interval_ms text, match text)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT s.name, s.metrics, s.interval_ms, s.match FROM metrics_subscriptions s ORDER BY s.name
$$;
