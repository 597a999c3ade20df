-- header_block: the headers of a record as record_batches keeps them.
--
-- Arguments: _headers  an object: of each header its value, a text, which is stored as UTF-8; null; or
--                      {"base64": "..."}, the bytes. Other values are stored as their text.
-- Returns:   the number of headers, then key and value of each, every number a big-endian int32, and the length
--            of null -1; NULL when there is no header.
-- Errors:    invalid_parameter_value when it is no object, or the base64 is none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus.header_block(_headers jsonb)
RETURNS bytea
LANGUAGE plpgsql IMMUTABLE STRICT PARALLEL SAFE
SET search_path = pgcursus, pg_catalog, pg_temp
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
