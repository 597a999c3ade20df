-- kv_put_text: the overload of kv_put() for text values and string literals. See kv_put.sql.
CREATE OR REPLACE FUNCTION pgcursus.kv_put(bucket text, key text, value text, expected_revision bigint DEFAULT NULL)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.change_key(
    pgcursus_internal.caller_ticket(), bucket, key, pgcursus_internal.bytes_of(value),
    pgcursus_internal.kv_operation('put'), expected_revision);
END
$$;
