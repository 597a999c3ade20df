-- require_authentication: returns whether clients must authenticate. A broker calls it before it serves clients.
--
-- Arguments: _by_broker  the broker's enable_sasl setting.
-- Tables:    cluster_settings (written).
--
-- Once one broker has enabled SASL, all brokers require it until waive_authentication(). A misconfigured broker
-- therefore cannot grant administrator access to every client.
CREATE OR REPLACE FUNCTION pgcursus_internal.require_authentication(_by_broker boolean)
RETURNS boolean
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  IF _by_broker THEN
    UPDATE cluster_settings s SET requires_authentication = true WHERE NOT s.requires_authentication;
    IF FOUND THEN
      PERFORM audit('require_authentication', 'cluster', NULL);
      PERFORM notify_brokers('control', 'users');
    END IF;
  END IF;
  RETURN (SELECT s.requires_authentication FROM cluster_settings s);
END
$$;
