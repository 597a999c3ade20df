-- kv_get: returns the current value of a key.
--
-- Arguments: bucket, key.
-- Returns:   the value, or NULL if the key does not exist. text_of() and json_of() convert it to text and jsonb.
-- Example:   SELECT pgcursus.text_of(pgcursus.kv_get('settings', 'colour'));
-- Errors:    undefined_object for an unknown bucket; insufficient_privilege if an ACL denies reading.
-- Tables:    kv_buckets, kv_entries (read).
CREATE OR REPLACE FUNCTION pgcursus.kv_get(bucket text, key text)
RETURNS bytea
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET enable_seqscan = off
SET enable_bitmapscan = off
AS $$
DECLARE
  _found kv_buckets := bucket_for_role(kv_get.bucket, 'read');
BEGIN
  RETURN (SELECT e.value FROM kv_entry(_found.bucket_id, _found.ttl, short_key(convert_to(kv_get.key, 'UTF8'))) e);
END
$$;
