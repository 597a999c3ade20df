-- cluster_id: returns the permanent ID of the cluster.
--
-- Tables:    cluster_identity (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.cluster_id()
RETURNS uuid
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT i.id FROM cluster_identity i
$$;
