-- header_block: encodes a record's headers in the format of record_batches.headers.
--
-- Arguments: _headers  an object. A value is null, {"base64": "..."} for bytes, or anything else, stored as UTF-8 text.
-- Returns:   the header count, then each key and value with its length (-1 for null); all numbers are big-endian int32.
--            NULL if there are no headers.
-- Errors:    invalid_parameter_value if _headers is not an object or the base64 is invalid.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.header_block(_headers jsonb)
RETURNS bytea
LANGUAGE plpgsql IMMUTABLE STRICT PARALLEL SAFE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  IF jsonb_typeof(_headers) <> 'object' THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value', MESSAGE = 'headers must be a JSON object';
  END IF;
  RETURN (
    SELECT int4send(count(*)::int)
           || string_agg(int4send(octet_length(h.key)) || h.key
                         || coalesce(int4send(octet_length(h.value)) || h.value, int4send(-1)), '')
      FROM (SELECT convert_to(e.key, 'UTF8') AS key,
                   CASE WHEN jsonb_typeof(e.value) = 'object' AND e.value - 'base64' = '{}' AND e.value <> '{}'
                        THEN decode(e.value ->> 'base64', 'base64')
                        ELSE convert_to(e.value #>> '{}', 'UTF8')
                   END AS value
              FROM jsonb_each(_headers) e) h
    HAVING count(*) > 0);
END
$$;
