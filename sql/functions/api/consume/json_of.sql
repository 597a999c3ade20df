-- json_of: converts bytes to jsonb if they are valid JSON.
--
-- Arguments: _bytes.
-- Returns:   the value; NULL if it is not JSON or jsonb cannot represent it, or if it has more than two million
--            commas, brackets and braces.
-- Example:   SELECT pgcursus.json_of(payload) ->> 'id' FROM pgcursus.consume('billing', 'orders');
-- Errors:    none, so that one malformed record does not fail the query.
-- Tables:    none.
--
-- Each call uses a subtransaction, which disables parallel plans for queries that use it, including the view records.
-- It qualifies all names, because a SET clause would cost time for every record.
CREATE OR REPLACE FUNCTION pgcursus.json_of(_bytes bytea)
RETURNS jsonb
LANGUAGE plpgsql IMMUTABLE STRICT
AS $$
BEGIN
  -- PostgreSQL needs about 100 bytes for each element, and reports a lack of memory as an internal error.
  IF pg_catalog.length(_bytes) OPERATOR(pg_catalog.>) 2000000 THEN
    IF (pg_catalog.length(_bytes) OPERATOR(pg_catalog.-)
        pg_catalog.octet_length(pg_catalog.translate(pg_catalog.convert_from(_bytes, 'UTF8'), ',[{', ''))) OPERATOR(pg_catalog.>) 2000000 THEN
      RETURN NULL;
    END IF;
  END IF;
  RETURN pg_catalog.convert_from(_bytes, 'UTF8')::pg_catalog.jsonb;
EXCEPTION WHEN data_exception OR program_limit_exceeded THEN
  RETURN NULL;
END
$$;
