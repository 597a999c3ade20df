-- live_remote_storage_urls: returns the distinct values of remote_storage_url among the live brokers.
--
-- Returns:   an array, in which NULL stands for a broker without a store.
-- Tables:    broker_registrations (read), and as live_broker_keys().
CREATE OR REPLACE FUNCTION pgcursus_internal.live_remote_storage_urls()
RETURNS text[]
LANGUAGE sql VOLATILE
AS $$
  SELECT ARRAY(SELECT DISTINCT n.remote_storage_url
                 FROM pgcursus_internal.broker_registrations n
                 JOIN unnest(pgcursus_internal.live_broker_keys()) AS k (lock_key) USING (lock_key))
$$;
