-- json_of: converts bytes to jsonb if they are valid JSON.
--
-- Arguments: _bytes.
-- Returns:   the value; NULL if it is not JSON or jsonb cannot represent it.
-- Example:   SELECT pgcursus.json_of(payload) ->> 'id' FROM pgcursus.consume('billing', 'orders');
-- Errors:    none, so that one malformed record does not fail the query.
-- Tables:    none.
--
-- Each call uses a subtransaction, which disables parallel plans for queries that use it, including the view records.
CREATE OR REPLACE FUNCTION pgcursus.json_of(_bytes bytea)
RETURNS jsonb
LANGUAGE plpgsql IMMUTABLE STRICT SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  RETURN text_of(_bytes)::jsonb;
EXCEPTION WHEN data_exception OR program_limit_exceeded THEN
  RETURN NULL;
END
$$;
