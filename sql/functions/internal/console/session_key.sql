-- session_key: returns the 32-byte secret with which brokers sign console session cookies.
--
-- Tables:    cluster_settings (read).
--
-- To end all console sessions, run `UPDATE pgcursus_internal.cluster_settings SET session_key = DEFAULT` and restart the
-- brokers.
CREATE OR REPLACE FUNCTION pgcursus_internal.session_key()
RETURNS bytea
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT s.session_key FROM cluster_settings s
$$;
