-- end_console_session: deletes the console session that has this verifier, if there is one.
--
-- Tables:    console_sessions (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.end_console_session(_verifier bytea)
RETURNS void
LANGUAGE sql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  DELETE FROM console_sessions s WHERE s.verifier = _verifier
$$;
