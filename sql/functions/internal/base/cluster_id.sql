-- cluster_id: returns the permanent ID of the cluster.
--
-- Tables:    cluster_identity (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.cluster_id()
RETURNS uuid
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
AS $$
  SELECT i.id FROM cluster_identity i
$$;
