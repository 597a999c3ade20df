-- notify_brokers: notifies all brokers when the calling transaction commits.
--
-- Arguments: _kind     'control' (an event name and its subject) or 'append' (log end offsets);
--            _payload  less than 8,000 bytes.
-- Tables:    cluster_settings (read), deferred_notifications (written).
--
-- A transaction that has run NOTIFY cannot be prepared. If the server allows prepared transactions, the notification of
-- an SQL client is therefore stored, and send_deferred_notifications() sends it after the commit.
CREATE OR REPLACE FUNCTION pgcursus_internal.notify_brokers(_kind text, _payload text)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  -- check_log_epoch() sets pgcursus.log_epoch on a broker's connection.
  IF current_setting('max_prepared_transactions') <> '0' AND coalesce(current_setting('pgcursus.log_epoch', true), '') = '' THEN
    INSERT INTO deferred_notifications (kind, payload) VALUES (_kind, _payload);
  ELSE
    PERFORM pg_notify(s.channel || '_' || _kind, _payload) FROM cluster_settings s;
  END IF;
END
$$;
