-- headers_of: decodes a record's headers into a JSON object.
--
-- Arguments: _block  the result of header_block().
-- Returns:   each value as a string if it is UTF-8 without NUL, else as {"base64": "..."} or null. For a repeated key
--            the last value wins. A key that is not valid text is shown in base64.
--            Too many headers give {"pgcursus-undecoded-headers": null}; see decodable_headers().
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
  _count  int := 0;
  _keys   bytea[];
  _values bytea[];
BEGIN
  IF decodable_headers(substr(_block, 1, 4)) <> substr(_block, 1, 4) THEN  -- tests the count, without copying the block
    RETURN jsonb_build_object('pgcursus-undecoded-headers', NULL::text);
  END IF;
  _block := _block || bytea '';  -- decompresses a stored value once
  WHILE _at + 3 <= octet_length(_block) LOOP
    _count := _count + 1;
    _length := greatest(int_at(_block, _at), 0);
    _keys[_count] := substr(_block, _at + 4, _length);
    _at := _at + 4 + _length;
    EXIT WHEN _at + 3 > octet_length(_block);
    _length := int_at(_block, _at);
    _values[_count] := CASE WHEN _length >= 0 AND _keys[_count] <> 'pgcursus-undecoded-headers'
                            THEN substr(_block, _at + 4, _length) END;
    _at := _at + 4 + greatest(_length, 0);
  END LOOP;
  RETURN (
    SELECT jsonb_object_agg(coalesce(text_of(p.key), replace(encode(p.key, 'base64'), E'\n', '')),
                            coalesce(to_jsonb(text_of(p.value)),
                                     CASE WHEN p.value IS NOT NULL
                                          THEN jsonb_build_object('base64', replace(encode(p.value, 'base64'), E'\n', '')) END))
      FROM (SELECT unnest(_keys), unnest(_values)) AS p (key, value));
END
$$;
