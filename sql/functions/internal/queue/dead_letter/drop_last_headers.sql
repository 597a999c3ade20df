-- drop_last_headers: removes the last _dropped headers from a header block.
--
-- Returns:   the other headers, byte for byte; NULL if there are none.
CREATE OR REPLACE FUNCTION pgcursus_internal.drop_last_headers(_block bytea, _dropped int)
RETURNS bytea
LANGUAGE plpgsql IMMUTABLE STRICT PARALLEL SAFE
AS $$
DECLARE
  _count CONSTANT int := ('x' || encode(substr(_block, 1, 4), 'hex'))::bit(32)::int - _dropped;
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
