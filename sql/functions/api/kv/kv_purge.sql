-- kv_purge: removes a key and its history from a bucket.
--
-- Arguments: bucket, key.
-- Returns:   the revision of the change.
-- Example:   SELECT pgcursus.kv_purge('settings', 'colour');
-- Errors:    as kv_put().
-- Tables:    as kv_put().
CREATE OR REPLACE FUNCTION pgcursus.kv_purge(bucket text, key text)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.change_key(
    pgcursus_internal.caller_ticket(), bucket, key, '', pgcursus_internal.kv_operation('purge'));
END
$$;
