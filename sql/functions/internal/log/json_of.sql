-- json_of: bytes as JSON, if they are some.
--
-- Arguments: _bytes.
-- Returns:   the value; NULL when it is no JSON, or none that PostgreSQL can hold.
-- Example:   SELECT pgcursus.json_of(payload) ->> 'id' FROM pgcursus.consume('billing', 'orders');
-- Errors:    none: one odd record must not stop whoever reads them all.
-- Tables:    none.
--
-- A subtransaction for each call, which keeps queries that use it, and the view records, to one process.
CREATE OR REPLACE FUNCTION pgcursus.json_of(_bytes bytea)
RETURNS jsonb
LANGUAGE plpgsql IMMUTABLE STRICT SECURITY DEFINER
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  RETURN text_of(_bytes)::jsonb;
EXCEPTION WHEN data_exception OR program_limit_exceeded THEN
  RETURN NULL;
END
$$;
