-- set_quota_config_as: implements set_quota_config() for the role that _ticket proves; see authorize_administrator().
CREATE OR REPLACE FUNCTION pgcursus_internal.set_quota_config_as(_ticket text, enforces boolean, rates jsonb)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  PERFORM authorize_administrator(_ticket, 'pgcursus.set_quota_config');
  PERFORM check_initial_rows();
  UPDATE cluster_settings s SET enforces_quotas = enforces WHERE s.enforces_quotas <> enforces;
  IF FOUND THEN
    PERFORM audit('set_quota_config', 'cluster', NULL, jsonb_build_object('enforces_quotas', enforces));
  END IF;
  PERFORM store_client_quota('*', '', rates);
END
$$;
