-- other_headers: the headers of a record as an object, without those that only repeat one of its columns.
--
-- Arguments: _block  the result of header_block(); the other arguments are the record's columns with the same names.
-- Returns:   as headers_of(); NULL when no header remains. headers_to_json() in the broker does the same.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.other_headers(
  _block bytea, _event_type text, _schema_version bigint, _aggregate_version bigint, _metadata text)
RETURNS jsonb
LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
AS $$
DECLARE
  _headers pg_catalog.jsonb := headers_of(_block);
BEGIN
  RETURN nullif(_headers - ARRAY[
    CASE WHEN _headers -> 'cursus-event-type' = to_jsonb(_event_type) THEN 'cursus-event-type' END,
    CASE WHEN _headers -> 'cursus-metadata' = to_jsonb(_metadata) THEN 'cursus-metadata' END,
    CASE WHEN ltrim(_headers ->> 'cursus-schema-version', '0') = _schema_version::text THEN 'cursus-schema-version' END,
    CASE WHEN ltrim(_headers ->> 'cursus-aggregate-version', '0') = _aggregate_version::text
         THEN 'cursus-aggregate-version' END], '{}');
END
$$;
