-- begin_console_session: stores a console session.
--
-- Arguments: _verifier  a hash of the secret in the cookie; _seconds  the session's lifetime.
-- Tables:    console_sessions (written).
--
-- Also deletes expired sessions, and all but the user's 100 newest.
CREATE OR REPLACE FUNCTION pgcursus_internal.begin_console_session(_verifier bytea, _principal text, _seconds int)
RETURNS void
LANGUAGE sql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  DELETE FROM console_sessions s
   WHERE s.ctid = ANY (ARRAY(
     SELECT o.ctid FROM console_sessions o
      WHERE o.expires_at <= now()
         OR o.verifier = ANY (ARRAY(SELECT n.verifier FROM console_sessions n
                                     WHERE n.principal = _principal ORDER BY n.expires_at DESC OFFSET 99))
        FOR UPDATE SKIP LOCKED));
  INSERT INTO console_sessions (verifier, principal, expires_at)
  VALUES (_verifier, _principal, now() + _seconds * interval '1 second')
  ON CONFLICT DO NOTHING
$$;
