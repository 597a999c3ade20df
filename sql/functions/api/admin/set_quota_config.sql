-- set_quota_config: enables or disables quotas and changes the default rates.
--
-- Arguments: enforces  NULL: unchanged;
--            rates     as in set_client_quota().
-- Example:   SELECT pgcursus.set_quota_config(false, '{}');
-- Errors:    check_violation for an invalid rate.
-- Tables:    cluster_settings (written), and as set_client_quota().
CREATE OR REPLACE FUNCTION pgcursus.set_quota_config(enforces boolean, rates jsonb)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  PERFORM check_initial_rows();
  UPDATE cluster_settings s SET enforces_quotas = enforces WHERE s.enforces_quotas <> enforces;
  IF FOUND THEN
    PERFORM audit('set_quota_config', 'cluster', NULL, jsonb_build_object('enforces_quotas', enforces));
  END IF;
  PERFORM set_client_quota('*', '', rates);
END
$$;
