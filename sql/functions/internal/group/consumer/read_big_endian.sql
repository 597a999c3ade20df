-- read_big_endian: reads a signed big-endian integer of _size bytes (at most 4) at the zero-based position _at.
--
-- Errors:    array_subscript_error past the end.
CREATE OR REPLACE FUNCTION pgcursus_internal.read_big_endian(_bytes bytea, _at int, _size int)
RETURNS int
LANGUAGE plpgsql IMMUTABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _value int := (get_byte(_bytes, _at) # 128) - 128;
BEGIN
  FOR _index IN 1 .. _size - 1 LOOP
    _value := _value * 256 + get_byte(_bytes, _at + _index);
  END LOOP;
  RETURN _value;
END
$$;
