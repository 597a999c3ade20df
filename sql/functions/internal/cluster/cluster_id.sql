-- cluster_id: what tells this cluster from others.
--
-- Arguments: none.
-- Returns:   the same for all nodes, for good.
-- Errors:    none.
-- Tables:    cluster_identity (read).
CREATE OR REPLACE FUNCTION pgcursus.cluster_id()
RETURNS uuid
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
  SELECT i.id FROM cluster_identity i
$$;
