-- set_quota_config: changes what quota_config() says.
--
-- Arguments: _enforces  whether quotas are in force, all of them; null: as before;
--            _rates     as set_client_quota() has them.
-- Returns:   nothing.
-- Errors:    check_violation for a rate that cannot be.
-- Tables:    cluster_settings (written), and as set_client_quota().
CREATE OR REPLACE FUNCTION pgcursus.set_quota_config(_enforces boolean, _rates jsonb)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  UPDATE cluster_settings s SET enforces_quotas = _enforces WHERE s.enforces_quotas <> _enforces;
  PERFORM set_client_quota('*', '', _rates);
END
$$;
