-- kv_get: returns the current value of a key.
--
-- Arguments: bucket, key.
-- Returns:   the value, or NULL if the key does not exist. text_of() and json_of() convert it to text and jsonb.
-- Example:   SELECT pgcursus.text_of(pgcursus.kv_get('settings', 'colour'));
-- Errors:    undefined_object for an unknown bucket; insufficient_privilege if an ACL denies reading.
-- Tables:    kv_buckets, kv_entries (read).
CREATE OR REPLACE FUNCTION pgcursus.kv_get(bucket text, key text)
RETURNS bytea
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN pgcursus_internal.kv_get_as(pgcursus_internal.caller_ticket(), bucket, key);
END
$$;
