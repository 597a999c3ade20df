-- salt_secret: returns the cluster-wide secret from which brokers derive salts for principals that have none.
--
-- Tables:    cluster_settings (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.salt_secret()
RETURNS uuid
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT s.salt_secret FROM cluster_settings s
$$;
