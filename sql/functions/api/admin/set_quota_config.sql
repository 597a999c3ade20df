-- set_quota_config: enables or disables quotas and changes the default rates.
--
-- Arguments: enforces  NULL: unchanged;
--            rates     as in set_client_quota().
-- Example:   SELECT pgcursus.set_quota_config(false, '{}');
-- Errors:    check_violation for an invalid rate.
-- Tables:    cluster_settings (written), and as set_client_quota().
CREATE OR REPLACE FUNCTION pgcursus.set_quota_config(enforces boolean, rates jsonb)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET debug_print_plan = off
AS $$
BEGIN
  PERFORM pgcursus_internal.set_quota_config_as(pgcursus_internal.caller_ticket(), enforces, rates);
END
$$;
