-- kv_listen: subscribes the session to notifications about changes to a bucket.
--
-- Arguments: bucket.
-- Returns:   the channel name, for UNLISTEN. The payload of each notification is the bucket name.
-- Example:   SELECT pgcursus.kv_listen('settings');
-- Errors:    as kv_get().
-- Tables:    kv_buckets, cluster_settings (read).
--
-- The notes on listen() apply.
CREATE OR REPLACE FUNCTION pgcursus.kv_listen(bucket text)
RETURNS text
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _source  text := '_kv_' || (bucket_for_role(kv_listen.bucket, 'read')).name;
  _channel text := topic_channel(_source);
BEGIN
  PERFORM pg_advisory_lock_shared(1885823845, hashtext(_source));
  EXECUTE format('LISTEN %I', _channel);
  RETURN _channel;
END
$$;
