-- original_headers: removes the headers that dead_letter_records() has added from a header block.
--
-- Returns:   the other headers, byte for byte; NULL if there are none.
CREATE OR REPLACE FUNCTION pgcursus_internal.original_headers(_block bytea)
RETURNS bytea
LANGUAGE plpgsql IMMUTABLE STRICT PARALLEL SAFE
AS $$
DECLARE
  _count CONSTANT int := ('x' || encode(substr(_block, 1, 4), 'hex'))::bit(32)::int - 6;
  _at    int := 5;
BEGIN
  IF _count <= 0 THEN
    RETURN NULL;
  END IF;
  FOR _part IN 1 .. 2 * _count LOOP  -- a key and a value for each header
    _at := _at + 4 + greatest(('x' || encode(substr(_block, _at, 4), 'hex'))::bit(32)::int, 0);
  END LOOP;
  RETURN int4send(_count) || substr(_block, 5, _at - 5);
END
$$;
