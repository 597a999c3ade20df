-- put_value: implements kv_put() for a value that is already bytea.
--
-- Errors:    as kv_put().
-- Tables:    as change_key().
CREATE OR REPLACE FUNCTION pgcursus_internal.put_value(_bucket text, _key text, _value bytea, _expected_revision bigint)
RETURNS bigint
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  RETURN change_key(_bucket, _key, _value, 0, _expected_revision);
END
$$;
