-- salt_secret: what nodes make salts of, for principals that have none.
--
-- Arguments: none.
-- Returns:   the secret, which is the same for all nodes.
-- Errors:    none.
-- Tables:    cluster_settings (read).
CREATE OR REPLACE FUNCTION pgcursus.salt_secret()
RETURNS uuid
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
  SELECT s.salt_secret FROM cluster_settings s
$$;
