-- listen_for_notifications: subscribes the session to the channels of notify_brokers(), whose names end in _KIND.
--
-- Tables:    cluster_settings (read).
--
-- It is a function so that the secret channel name does not appear in pg_stat_activity.
CREATE OR REPLACE FUNCTION pgcursus_internal.listen_for_notifications()
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _channel pg_catalog.text;
BEGIN
  SELECT s.channel INTO _channel FROM cluster_settings s;
  EXECUTE format('LISTEN %I', _channel || '_control');
  EXECUTE format('LISTEN %I', _channel || '_append');
END
$$;
