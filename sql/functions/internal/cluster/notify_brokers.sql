-- notify_brokers: notifies all brokers when the calling transaction commits.
--
-- Arguments: _kind     'control' (an event name and its subject) or 'append' (log end offsets);
--            _payload  less than 8,000 bytes.
-- Tables:    cluster_settings (read).
--
-- Any role can turn on trace_notify, which would send the secret channel name to its client in a debug message.
CREATE OR REPLACE FUNCTION pgcursus_internal.notify_brokers(_kind text, _payload text)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET trace_notify = off
AS $$
BEGIN
  PERFORM pg_notify(s.channel || '_' || _kind, _payload) FROM cluster_settings s;
END
$$;
