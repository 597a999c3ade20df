-- waive_authentication: lets brokers without enable_sasl accept unauthenticated clients, as administrators, again.
--
-- Example:   SELECT pgcursus.waive_authentication();
-- Tables:    cluster_settings (written).
--
-- For administrators. Disable enable_sasl on all brokers first, or one will require authentication again.
CREATE OR REPLACE FUNCTION pgcursus.waive_authentication()
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  PERFORM check_initial_rows();
  UPDATE cluster_settings s SET requires_authentication = false WHERE s.requires_authentication;
  IF FOUND THEN
    PERFORM audit('waive_authentication', 'cluster', NULL);
    PERFORM notify_brokers('control', 'users');
  END IF;
END
$$;
