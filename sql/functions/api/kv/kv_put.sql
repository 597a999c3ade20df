-- kv_put: gives a key of a bucket a value.
--
-- Arguments: bucket, key;
--            value  of any type, stored as bytes_of() says: text, json, jsonb and bytea keep every byte;
--            expected_revision  put it only if the key's value is the one of this revision; 0: only if it has none.
-- Returns:   the change's revision; NULL: the value was not the expected one, and stays.
-- Example:   SELECT pgcursus.kv_put('settings', 'colour', 'red');
-- Errors:    undefined_object for an unknown bucket; invalid_parameter_value for a key or a value that cannot be;
--            insufficient_privilege where an ACL denies writing.
-- Tables:    kv_buckets (read), kv_entries (written).
--
-- The bucket is locked until the caller's transaction ends: others that change it wait, and nobody else. Keep it short. This
-- form takes what is no text; kv_put_text.sql has the other, which a literal means.
CREATE OR REPLACE FUNCTION pgcursus.kv_put(bucket text, key text, value anyelement, expected_revision bigint DEFAULT NULL)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus.put_value(bucket, key, pgcursus.bytes_of(value), expected_revision);
END
$$;
