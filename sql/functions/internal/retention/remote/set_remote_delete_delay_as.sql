-- set_remote_delete_delay_as: implements set_remote_delete_delay() for the role that _ticket proves; see
-- authorize_administrator().
CREATE OR REPLACE FUNCTION pgcursus_internal.set_remote_delete_delay_as(_ticket text, delay interval)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  PERFORM authorize_administrator(_ticket, 'pgcursus.set_remote_delete_delay');
  IF delay IS NULL OR delay NOT BETWEEN interval '0' AND interval '100 years' THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('invalid deletion delay "%s": expected 0 to 100 years', delay);
  END IF;
  PERFORM create_remote_store();
  UPDATE remote_store SET delete_delay_ms = extract(epoch FROM delay) * 1000;
  PERFORM audit('set_remote_delete_delay', 'cluster', NULL, jsonb_build_object('delay', delay));
END
$$;
