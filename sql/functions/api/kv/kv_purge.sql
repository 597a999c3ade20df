-- kv_purge: removes a key and its history from a bucket.
--
-- Arguments: bucket, key.
-- Returns:   the revision of the change.
-- Example:   SELECT pgcursus.kv_purge('settings', 'colour');
-- Errors:    as kv_put().
-- Tables:    as kv_put().
CREATE OR REPLACE FUNCTION pgcursus.kv_purge(bucket text, key text)
RETURNS bigint
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  RETURN change_key(kv_purge.bucket, kv_purge.key, '', 2);
END
$$;
