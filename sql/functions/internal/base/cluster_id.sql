-- cluster_id: returns the permanent ID of the cluster.
--
-- Tables:    cluster_identity (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.cluster_id()
RETURNS uuid
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT i.id FROM cluster_identity i
$$;
