-- drop_last_headers: removes the last _dropped headers from a header block.
--
-- Returns:   the other headers, byte for byte; NULL if there are none, or too many for decodable_headers().
CREATE OR REPLACE FUNCTION pgcursus_internal.drop_last_headers(_block bytea, _dropped int)
RETURNS bytea
LANGUAGE plpgsql IMMUTABLE STRICT PARALLEL SAFE
AS $$
DECLARE
  _count CONSTANT int := int_at(_block, 1) - _dropped;
  _at    int := 5;
BEGIN
  _block := _block || bytea '';  -- decompresses a stored value once
  IF _count <= 0 OR decodable_headers(_block) <> _block THEN
    RETURN NULL;
  END IF;
  FOR _part IN 1 .. 2 * _count LOOP  -- a key and a value for each header
    _at := _at + 4 + greatest(int_at(_block, _at), 0);
  END LOOP;
  RETURN int4send(_count) || substr(_block, 5, _at - 5);
END
$$;
