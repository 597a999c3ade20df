-- waive_authentication: lets brokers without enable_sasl accept unauthenticated clients, as administrators, again.
--
-- Example:   SELECT pgcursus.waive_authentication();
-- Tables:    cluster_settings (written).
--
-- For administrators. Disable enable_sasl on all brokers first, or one will require authentication again.
CREATE OR REPLACE FUNCTION pgcursus.waive_authentication()
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  PERFORM pgcursus_internal.waive_authentication_as(pgcursus_internal.caller_ticket());
END
$$;
