-- read_protobuf_field: reads the field at an offset (protobuf.dev, "Encoding").
--
-- Arguments: _end  the end of the enclosing message; _depth  its nesting level.
-- Returns:   the field's number and wire type; bits, for wire types 0, 1 and 5; value_at and value_end, the offsets of
--            the value without its length or end-group tag; the offset after the field; and how many fields were read,
--            which is more than one for a group.
-- Errors:    class 22 if the data is malformed; 54000 if groups are nested too deeply.
CREATE OR REPLACE FUNCTION pgcursus_internal.read_protobuf_field(
  _data bytea, _at int, _end int, _depth int,
  OUT number bigint, OUT wire int, OUT bits bigint, OUT value_at int, OUT value_end int, OUT next_at int, OUT fields_read int)
LANGUAGE plpgsql IMMUTABLE
AS $$
DECLARE
  _tag   bigint := get_byte(_data, _at)::bigint;
  _inner record;
BEGIN
  value_at := _at + 1;
  IF _tag >= 128 THEN
    _inner := read_varint(_data, _at);
    _tag := _inner.bits;
    value_at := _inner.next_at;
  END IF;
  number := _tag >> 3;
  wire := (_tag & 7)::int;
  fields_read := 1;
  IF number NOT BETWEEN 1 AND 536870911 OR wire > 5 THEN
    RAISE invalid_binary_representation USING MESSAGE = format('invalid tag with field number %s and wire type %s', number, wire);
  ELSIF wire IN (0, 2) THEN
    bits := get_byte(_data, value_at)::bigint;
    next_at := value_at + 1;
    IF bits >= 128 THEN
      _inner := read_varint(_data, value_at);
      bits := _inner.bits;
      next_at := _inner.next_at;
    END IF;
    IF wire = 2 THEN
      IF bits NOT BETWEEN 0 AND _end - next_at THEN
        RAISE invalid_binary_representation USING MESSAGE = format('invalid length %s of field %s', bits, number);
      END IF;
      value_at := next_at;
      next_at := next_at + bits::int;
    END IF;
  ELSIF wire IN (1, 5) THEN
    next_at := value_at + CASE wire WHEN 1 THEN 8 ELSE 4 END;
    bits := read_little_endian(_data, value_at, next_at - value_at);
  ELSIF wire = 4 THEN
    next_at := value_at;
  ELSIF _depth >= 100 THEN
    RAISE program_limit_exceeded USING MESSAGE = 'messages are nested more than 100 levels deep';
  ELSE
    next_at := value_at;
    LOOP
      value_end := next_at;
      _inner := read_protobuf_field(_data, next_at, _end, _depth + 1);
      next_at := _inner.next_at;
      fields_read := fields_read + _inner.fields_read;
      EXIT WHEN _inner.wire = 4;
    END LOOP;
    IF _inner.number <> number THEN
      RAISE invalid_binary_representation USING MESSAGE = format('group %s ends with the tag of group %s', number, _inner.number);
    END IF;
  END IF;
  IF next_at > _end THEN
    RAISE invalid_binary_representation USING MESSAGE = format('field %s extends beyond its message', number);
  END IF;
  value_end := coalesce(value_end, next_at);
END
$$;
