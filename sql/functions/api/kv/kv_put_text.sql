-- kv_put_text: kv_put() for a value of text, and for literals; kv_put.sql describes both.
CREATE OR REPLACE FUNCTION pgcursus.kv_put(bucket text, key text, value text, expected_revision bigint DEFAULT NULL)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus.put_value(bucket, key, pgcursus.bytes_of(value), expected_revision);
END
$$;
