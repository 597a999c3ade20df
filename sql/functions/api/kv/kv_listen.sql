-- kv_listen: has the calling session notified when a bucket changes.
--
-- Arguments: bucket.
-- Returns:   the name of the channel, for UNLISTEN. Notifications carry the bucket's name.
-- Example:   SELECT pgcursus.kv_listen('settings');
-- Errors:    as kv_get().
-- Tables:    kv_buckets, cluster_settings (read).
--
-- What is said of listen() goes for buckets too.
CREATE OR REPLACE FUNCTION pgcursus.kv_listen(bucket text)
RETURNS text
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus, pg_catalog, pg_temp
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
