-- column_headers: the headers of a record for the value of an outbox's headers column.
--
-- Arguments: _json  the value as JSON.
-- Returns:   as header_block(). A value that header_block() rejects becomes the value of one header named
--            pgcursus-invalid-headers, so that the application's write succeeds and nothing is lost.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.column_headers(_json text)
RETURNS bytea
LANGUAGE plpgsql STABLE STRICT
AS $$
BEGIN
  RETURN header_block(nullif(_json::jsonb, 'null'));
EXCEPTION WHEN data_exception OR feature_not_supported OR program_limit_exceeded THEN
  RETURN header_block(jsonb_build_object('pgcursus-invalid-headers', _json));
END
$$;
