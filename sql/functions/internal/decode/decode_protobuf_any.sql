-- decode_protobuf_any: returns the JSON text of a google.protobuf.Any.
--
-- Arguments: _fields  the Any, decoded like any other message; the others are as in decode_protobuf_message().
-- Returns:   as decode_protobuf_message(). The value stays in base64 unless the schema or an import defines its type.
CREATE OR REPLACE FUNCTION pgcursus_internal.decode_protobuf_any(
  _description jsonb, _fields jsonb, _depth int, INOUT values_left int, _bytes_left int, OUT json_text text)
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _type    CONSTANT text := _description #>> ARRAY['by_name', split_part(_fields ->> 'type_url', '/', -1)];
  _members jsonb := _fields - 'type_url';
  _data    bytea;
  _decoded record;
BEGIN
  IF _fields = '{"type_url": "", "value": ""}' THEN
    json_text := '{}';
    RETURN;
  ELSIF _type IS NOT NULL THEN
    _data := decode(_fields ->> 'value', 'base64');
    -- Every level of nested Any values holds copies of the data, so they count against the limit.
    _decoded := decode_protobuf_message(_description, _type, _data, ARRAY[0, length(_data)], _depth + 1, values_left,
                                        _bytes_left - 4 * length(_data));
    values_left := _decoded.values_left;
    _members := _decoded.json_text::jsonb;
    IF _description #> ARRAY['types', _type, 'header', 'well_known'] IS NOT NULL THEN
      _members := jsonb_build_object('value', _members);
    END IF;
  END IF;
  json_text := (_members || jsonb_build_object('@type', _fields -> 'type_url'))::text;
END
$$;
