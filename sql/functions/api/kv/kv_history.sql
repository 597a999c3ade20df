-- kv_history: lists the retained puts and deletes of a key, oldest first.
--
-- Arguments: bucket, key.
-- Returns:   one row per change. operation is put or delete; a delete has no value.
-- Example:   SELECT revision, operation, pgcursus.text_of(value) FROM pgcursus.kv_history('settings', 'colour');
-- Errors:    as kv_get().
-- Tables:    as kv_get().
CREATE OR REPLACE FUNCTION pgcursus.kv_history(bucket text, key text)
RETURNS TABLE (revision bigint, operation text, value bytea, created_at timestamptz)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _found kv_buckets := bucket_for_role(kv_history.bucket, 'read');
BEGIN
  RETURN QUERY
  SELECT h.revision, CASE h.operation WHEN 0 THEN 'put' ELSE 'delete' END, h.value, h.created_at
    FROM entries_of_key(_found.name, convert_to(kv_history.key, 'UTF8'), 9223372036854775807) h;
END
$$;
