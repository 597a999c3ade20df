-- notify_listeners: notifies the SQL sessions that have called listen() for topics to which the relay has appended.
--
-- Arguments: _topics  their names.
-- Returns:   whether any topic of the database has a listener.
-- Tables:    pg_locks, cluster_settings (read).
--
-- NOTIFY holds a global lock during the commit, so the calling transaction must not wait for a standby.
CREATE OR REPLACE FUNCTION pgcursus_internal.notify_listeners(_topics text[])
RETURNS boolean
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _listened CONSTANT int[] := listened_topic_keys();
BEGIN
  PERFORM pg_notify(topic_channel(t), t) FROM (SELECT DISTINCT unnest(_topics)) n (t) WHERE hashtext(t) = ANY (_listened);
  RETURN _listened IS NOT NULL;
END
$$;
