-- session_key: the secret by which nodes sign and check who has logged in to the console.
--
-- Arguments: none.
-- Returns:   32 bytes. `UPDATE pgcursus.cluster_settings SET session_key = DEFAULT`, and a restart of the nodes, log
--            everybody out.
-- Errors:    none.
-- Tables:    cluster_settings (read).
CREATE OR REPLACE FUNCTION pgcursus.session_key()
RETURNS bytea
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
  SELECT s.session_key FROM cluster_settings s
$$;
