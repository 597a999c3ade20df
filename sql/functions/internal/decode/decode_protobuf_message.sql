-- decode_protobuf_message: converts one Protobuf message to JSON text.
--
-- Arguments: _type    its index in _description;
--            _ranges  pairs of start and end offsets in _data. A message that occurs several times has several, which
--                     are merged (protobuf.dev, "Encoding", "Last One Wins");
--            _depth   its nesting level, from 1; values_left, _bytes_left  as in decode_avro().
-- Returns:   the text, and what remains of values_left.
-- Errors:    class 22 if the data is malformed; 54000 if it exceeds a limit.
--
-- Fields may come in any order. The first loop therefore collects the occurrences of each field in a linked list, and
-- the second writes the fields and decodes nested messages.
CREATE OR REPLACE FUNCTION pgcursus_internal.decode_protobuf_message(
  _description jsonb, _type text, _data bytea, _ranges int[], _depth int, INOUT values_left int, _bytes_left int,
  OUT json_text text)
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _header  CONSTANT jsonb := _description #> ARRAY['types', _type, 'header'];
  _at      int;
  _read    record;
  _field   jsonb;
  _slot    int;
  _text    text;
  _present jsonb[] := '{}'::jsonb[];  -- the fields that have occurred
  -- By slot + 1: the first and the last occurrence that counts. A last occurrence of 0 means that there was none.
  _first   int[] := array_fill(0, ARRAY[(_header -> 'count')::int]);
  _last    int[] := _first;
  _chosen  int[] := array_fill(0, ARRAY[(_header -> 'oneofs')::int]);  -- by oneof: the member's slot + 1
  -- By occurrence: the next one of the same field or 0, and a scalar's text or a message's offsets.
  _item    int := 0;
  _next    int[] := '{}'::int[];
  _texts   text[] := '{}'::text[];
  _starts  int[] := '{}'::int[];
  _ends    int[] := '{}'::int[];
  _parts   int[];
  _decoded record;
  _entry   jsonb;
  _values  text[];
  _members text[] := ARRAY[nullif(left(substr(_header ->> 'defaults', 2), -1), '')];  -- later duplicates replace these
BEGIN
  IF _depth > 100 THEN
    RAISE program_limit_exceeded USING MESSAGE = 'messages are nested more than 100 levels deep';
  END IF;
  values_left := values_left - (_header -> 'weight')::int;
  _bytes_left := _bytes_left - coalesce(octet_length(_members[1]), 0);

  FOR _range IN 1..cardinality(_ranges) BY 2 LOOP
    _at := _ranges[_range];
    WHILE _at < _ranges[_range + 1] AND values_left >= 0 AND _bytes_left >= 0 LOOP
      _read := read_protobuf_field(_data, _at, _ranges[_range + 1], _depth);
      _at := _read.next_at;
      values_left := values_left - _read.fields_read;
      _field := _description #> ARRAY['types', _type, 'fields', _read.number::text];
      IF _read.wire = (_field -> 'wire')::int THEN
        _text := CASE _field ->> 'kind'
                   WHEN 'string' THEN render_string(substr(_data, _read.value_at + 1, _read.bits::int))
                   WHEN 'message' THEN ''
                   WHEN 'bytes' THEN render_bytes(substr(_data, _read.value_at + 1, _read.bits::int))
                   ELSE render_protobuf_number(_description, _field, _read.bits) END;
      ELSIF _read.wire = 2 AND _field ? 'repeated' AND _field ->> 'kind' <> 'message' THEN
        _decoded := decode_protobuf_packed(_description, _field, substr(_data, _read.value_at + 1, _read.bits::int), values_left,
                                           _bytes_left);
        values_left := _decoded.values_left;
        _text := _decoded.json_text;
      ELSIF _read.wire = 4 THEN
        RAISE invalid_binary_representation USING MESSAGE = format('group %s ends without having started', _read.number);
      ELSE
        _text := NULL;
      END IF;
      CONTINUE WHEN _text IS NULL;  -- an unknown field

      _bytes_left := _bytes_left - octet_length(_text);
      _item := _item + 1;
      _next[_item] := 0;
      _texts[_item] := _text;
      _starts[_item] := _read.value_at;
      _ends[_item] := _read.value_end;
      _slot := (_field -> 'slot')::int + 1;
      IF _last[_slot] = 0 THEN
        _present := array_append(_present, _field);
      END IF;
      IF _field ? 'oneof' THEN
        IF _chosen[(_field -> 'oneof')::int] NOT IN (0, _slot) THEN
          _first[_chosen[(_field -> 'oneof')::int]] := 0;
        END IF;
        _chosen[(_field -> 'oneof')::int] := _slot;
      END IF;
      IF _first[_slot] > 0 AND (_field ? 'repeated' OR _field ->> 'kind' = 'message') THEN
        _next[_last[_slot]] := _item;
      ELSE
        _first[_slot] := _item;
      END IF;
      _last[_slot] := _item;
    END LOOP;
  END LOOP;

  FOREACH _field IN ARRAY _present LOOP
    _item := _first[(_field -> 'slot')::int + 1];
    CONTINUE WHEN _item = 0;  -- replaced by another member of its oneof
    _values := '{}'::text[];
    _parts := '{}'::int[];
    WHILE _item > 0 AND values_left >= 0 AND _bytes_left >= 0 LOOP
      IF _field ->> 'kind' <> 'message' THEN
        _values := array_append(_values, _texts[_item]);
      ELSE
        _parts := array_append(_parts, _starts[_item]);
        _parts := array_append(_parts, _ends[_item]);
        IF _field ? 'repeated' OR _next[_item] = 0 THEN
          _decoded := decode_protobuf_message(_description, _field ->> 'type', _data, _parts, _depth + 1, values_left, _bytes_left);
          _text := _decoded.json_text;
          IF _field ? 'map' THEN
            _entry := _text::jsonb;
            IF NOT _entry ? 'value' THEN  -- only a message has no default; it is then empty
              _decoded := decode_protobuf_message(
                _description, _description #>> ARRAY['types', _field ->> 'type', 'fields', '2', 'type'], _data, '{}',
                _depth + 1, _decoded.values_left, _bytes_left);
            END IF;
            _text := to_json(coalesce(_entry ->> 'key', ''))::text || ':' || coalesce((_entry -> 'value')::text, _decoded.json_text);
          END IF;
          values_left := _decoded.values_left;
          _bytes_left := _bytes_left - octet_length(_text);
          _values := array_append(_values, _text);
          _parts := '{}'::int[];
        END IF;
      END IF;
      _item := _next[_item];
    END LOOP;
    _text := (_description #> ARRAY['types', _type, 'names', _field ->> 'slot'])::text;
    _bytes_left := _bytes_left - octet_length(_text);
    _members := array_append(_members, format(
      CASE WHEN _field ? 'map' THEN '%s:{%s}' WHEN _field ? 'repeated' THEN '%s:[%s]' ELSE '%s:%s' END,
      _text, array_to_string(_values, ',')));
  END LOOP;
  IF values_left < 0 OR _bytes_left < 0 THEN
    RAISE program_limit_exceeded USING MESSAGE = 'the decoded value is too large';
  END IF;

  json_text := '{' || array_to_string(_members, ',') || '}';
  IF _header ->> 'well_known' = 'any' THEN
    _decoded := decode_protobuf_any(_description, json_text::jsonb, _depth, values_left, _bytes_left);
    values_left := _decoded.values_left;
    json_text := _decoded.json_text;
  ELSIF _header ? 'well_known' THEN
    json_text := coalesce(render_protobuf_well_known(_header ->> 'well_known', json_text::jsonb), json_text);
  END IF;
END
$$;
