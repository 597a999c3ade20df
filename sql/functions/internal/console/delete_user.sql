-- delete_user: drop_user() for brokers.
--
-- Errors:    PC001 user_not_found {user}.
-- Tables:    as drop_user().
CREATE OR REPLACE FUNCTION pgcursus_internal.delete_user(_principal text)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  IF NOT drop_user(_principal) THEN
    PERFORM raise_error('user_not_found', jsonb_build_object('user', _principal));
  END IF;
END
$$;
