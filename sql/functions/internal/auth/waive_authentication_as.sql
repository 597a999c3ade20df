-- waive_authentication_as: implements waive_authentication() for the role that _ticket proves; see authorize_administrator().
CREATE OR REPLACE FUNCTION pgcursus_internal.waive_authentication_as(_ticket text)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  PERFORM authorize_administrator(_ticket, 'pgcursus.waive_authentication');
  PERFORM check_initial_rows();
  UPDATE cluster_settings s SET requires_authentication = false WHERE s.requires_authentication;
  IF FOUND THEN
    PERFORM audit('waive_authentication', 'cluster', NULL);
    PERFORM notify_brokers('control', 'users');
  END IF;
END
$$;
