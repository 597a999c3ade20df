-- kv_history: lists the retained puts and deletes of a key, oldest first.
--
-- Arguments: bucket, key.
-- Returns:   one row per change. operation is put or delete; a delete has no value.
-- Example:   SELECT revision, operation, pgcursus.text_of(value) FROM pgcursus.kv_history('settings', 'colour');
-- Errors:    as kv_get().
-- Tables:    as kv_get().
CREATE OR REPLACE FUNCTION pgcursus.kv_history(bucket text, key text)
RETURNS TABLE (revision bigint, operation text, value bytea, created_at timestamptz)
LANGUAGE sql STABLE
AS $$
  SELECT * FROM pgcursus_internal.kv_history_as(pgcursus_internal.caller_ticket(), bucket, key)
$$;
