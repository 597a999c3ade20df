-- read_varint: reads a base-128 integer of up to 64 bits, as Avro and Protobuf encode it.
--
-- Arguments: _at  its offset in _data, from 0.
-- Returns:   bits, in two's complement, and the offset after it.
-- Errors:    22P03 if it is too long; 2202E at the end of the data.
CREATE OR REPLACE FUNCTION pgcursus_internal.read_varint(_data bytea, _at int, OUT bits bigint, OUT next_at int)
LANGUAGE plpgsql IMMUTABLE
AS $$
BEGIN
  bits := 0::bigint;
  FOR _i IN 0..9 LOOP
    bits := bits | ((get_byte(_data, _at + _i) & 127)::bigint << (7 * _i));
    IF get_byte(_data, _at + _i) < 128 THEN
      next_at := _at + _i + 1;
      RETURN;
    END IF;
  END LOOP;
  RAISE invalid_binary_representation USING MESSAGE = 'an integer is longer than 10 bytes';
END
$$;
