-- pause_queue: pauses or resumes an existing queue for a broker's client.
--
-- Errors:    as existing_queue().
-- Tables:    as existing_queue() and set_group_configs().
CREATE OR REPLACE FUNCTION pgcursus_internal.pause_queue(_group text, _is_paused boolean)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _reason pg_catalog.text;
BEGIN
  PERFORM existing_queue(_group, NULL);
  _reason := set_group_configs(_group, jsonb_build_object('share.paused', _is_paused), false, false);
  IF _reason IS NOT NULL THEN
    PERFORM raise_error('limit_exceeded', jsonb_build_object('reason', _reason));
  END IF;
END
$$;
