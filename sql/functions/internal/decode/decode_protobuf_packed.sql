-- decode_protobuf_packed: converts a packed repeated field to the JSON text of its items, separated by commas.
--
-- Arguments: _field  its entry in _description; _data  its value; the others are as in decode_protobuf_message().
-- Returns:   the text, or NULL if there are no items, and what remains of values_left.
-- Errors:    class 22 if the data is malformed; 54000 if it exceeds a limit.
CREATE OR REPLACE FUNCTION pgcursus_internal.decode_protobuf_packed(
  _description jsonb, _field jsonb, _data bytea, INOUT values_left int, _bytes_left int, OUT json_text text)
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _size   CONSTANT int := CASE (_field -> 'wire')::int WHEN 1 THEN 8 WHEN 5 THEN 4 END;
  _at     int := 0;
  _varint record;
  _text   text;
  _items  text[] := '{}'::text[];
BEGIN
  WHILE _at < length(_data) LOOP
    IF _size IS NULL THEN
      _varint := read_varint(_data, _at);
      _text := render_protobuf_number(_description, _field, _varint.bits);
      _at := _varint.next_at;
    ELSE
      _text := render_protobuf_number(_description, _field, read_little_endian(_data, _at, _size));
      _at := _at + _size;
    END IF;
    CONTINUE WHEN _text IS NULL;
    _items := array_append(_items, _text);
    _bytes_left := _bytes_left - octet_length(_text) - 1;
    values_left := values_left - 1;
    IF values_left < 0 OR _bytes_left < 0 THEN
      RAISE program_limit_exceeded USING MESSAGE = 'the decoded value is too large';
    END IF;
  END LOOP;
  json_text := nullif(array_to_string(_items, ','), '');
END
$$;
