-- decode_protobuf: converts the message indexes and the Protobuf message that follows them to JSON text.
--
-- Arguments: _description  see broker/registry/format/protobuf/proto_describe.c; the others are as in decode_avro().
-- Errors:    class 22 if the data is malformed; 54000 if it exceeds a limit.
--
-- The indexes are the path to the message type through the file's nested messages, as zigzag varints after their
-- count. A count of 0 stands for the first message.
CREATE OR REPLACE FUNCTION pgcursus_internal.decode_protobuf(_description jsonb, _data bytea, _values_left int, _bytes_left int)
RETURNS text
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _varint record := read_varint(_data, 0);
  _count  CONSTANT bigint := decode_zigzag(_varint.bits);
  _index  bigint := 0::bigint;
  _type   text;
BEGIN
  IF _count NOT BETWEEN 0 AND 100 THEN
    RAISE invalid_binary_representation USING MESSAGE = format('invalid number of message indexes %s', _count);
  END IF;
  FOR _level IN 1..greatest(_count::int, 1) LOOP
    IF _count > 0 THEN
      _varint := read_varint(_data, _varint.next_at);
      _index := decode_zigzag(_varint.bits);
    END IF;
    _type := _description #>> (CASE _level WHEN 1 THEN ARRAY['messages'] ELSE ARRAY['types', _type, 'nested'] END || _index::text);
    IF _type IS NULL OR _index < 0 THEN
      RAISE invalid_binary_representation USING MESSAGE = format('the schema has no message with index %s', _index);
    END IF;
  END LOOP;
  RETURN (decode_protobuf_message(_description, _type, _data, ARRAY[_varint.next_at, length(_data)], 1, _values_left,
                                  _bytes_left)).json_text;
END
$$;
