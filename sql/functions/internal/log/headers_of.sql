-- headers_of: decodes a record's headers into a JSON object.
--
-- Arguments: _block  the result of header_block().
-- Returns:   each value as a string if it is UTF-8 without NUL, else as {"base64": "..."} or null. For a repeated key
--            the last value wins. A key that is not valid text is shown in base64.
-- Errors:    none: a truncated block is decoded as far as it goes.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.headers_of(_block bytea)
RETURNS jsonb
LANGUAGE plpgsql IMMUTABLE STRICT PARALLEL SAFE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _at     int := 5;
  _length int;
  _parts  bytea[] := ARRAY[]::bytea[];  -- alternating keys and values
BEGIN
  WHILE _at + 3 <= octet_length(_block) LOOP
    _length := ('x' || encode(substr(_block, _at, 4), 'hex'))::bit(32)::int;
    _parts := _parts || CASE WHEN _length >= 0 THEN substr(_block, _at + 4, _length) END;
    _at := _at + 4 + greatest(_length, 0);
  END LOOP;
  RETURN (
    SELECT jsonb_object_agg(coalesce(text_of(p.key), translate(encode(p.key, 'base64'), E'\n', '')),
                            CASE WHEN p.value IS NULL THEN NULL
                                 WHEN text_of(p.value) IS NULL
                                 THEN jsonb_build_object('base64', translate(encode(p.value, 'base64'), E'\n', ''))
                                 ELSE to_jsonb(text_of(p.value))
                            END ORDER BY p.n)
      FROM (SELECT n, _parts[n] AS key, _parts[n + 1] AS value
              FROM generate_series(1, cardinality(_parts), 2) n) p);
END
$$;
