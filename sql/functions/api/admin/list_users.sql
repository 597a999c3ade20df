-- list_users: lists the users and their permissions, without credentials.
--
-- Arguments: none.
-- Returns:   one row per user, ordered bytewise by principal.
-- Example:   SELECT * FROM pgcursus.list_users();
-- Tables:    users (read).
--
-- For administrators.
CREATE OR REPLACE FUNCTION pgcursus.list_users()
RETURNS TABLE (principal text, permissions text[], changed_at timestamptz)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT u.principal, u.permissions, u.changed_at FROM users u ORDER BY u.principal
$$;
