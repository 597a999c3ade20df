-- kv_delete: deletes a key of a bucket. Its history keeps what it had, and the delete.
--
-- Arguments: bucket, key.
-- Returns:   the change's revision.
-- Example:   SELECT pgcursus.kv_delete('settings', 'colour');
-- Errors:    as kv_put().
-- Tables:    as kv_put().
CREATE OR REPLACE FUNCTION pgcursus.kv_delete(bucket text, key text)
RETURNS bigint
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  RETURN change_key(kv_delete.bucket, kv_delete.key, '', 1);
END
$$;
