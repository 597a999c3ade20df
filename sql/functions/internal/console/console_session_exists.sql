-- console_session_exists: returns whether an unexpired console session has this verifier.
--
-- Tables:    console_sessions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.console_session_exists(_verifier bytea)
RETURNS boolean
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT EXISTS (SELECT FROM console_sessions s WHERE s.verifier = _verifier AND s.expires_at > now())
$$;
