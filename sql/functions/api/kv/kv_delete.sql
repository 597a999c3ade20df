-- kv_delete: deletes a key from a bucket. Its history is kept and records the delete.
--
-- Arguments: bucket, key.
-- Returns:   the revision of the change.
-- Example:   SELECT pgcursus.kv_delete('settings', 'colour');
-- Errors:    as kv_put().
-- Tables:    as kv_put().
CREATE OR REPLACE FUNCTION pgcursus.kv_delete(bucket text, key text)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.change_key(
    pgcursus_internal.caller_ticket(), bucket, key, '', pgcursus_internal.kv_operation('delete'));
END
$$;
