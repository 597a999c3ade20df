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
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.kv_listen_as(pgcursus_internal.caller_ticket(), bucket);
END
$$;
