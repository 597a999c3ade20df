-- Decoding Protobuf's binary encoding to JSON text.
--
-- Problem
--   The fields of a Protobuf message can arrive in any order and more than once. The last scalar wins, repeated fields
--   are concatenated, messages are merged, and a member of a oneof replaces the others. Writing each field as it is
--   read would therefore give a wrong result.
--
-- Design
--   decode_protobuf() follows the message indexes at the start of the data to the message type.
--   decode_protobuf_message() first reads all fields of a message, and then writes those that are repeated or are
--   messages. It calls itself for a nested message, with the byte ranges of all occurrences that are merged. A
--   well-known type is decoded like any other message, and then converted by render_protobuf_well_known() or
--   decode_protobuf_any().
--
-- Invariants
--   * decode_protobuf_message() rejects a field that extends beyond its enclosing message.
--   * Messages, groups and Any values are nested at most 100 levels deep (decode_protobuf_message()).
--   * Each nested call returns what remains of values_left, and its caller continues with that number. The limit
--     therefore applies to the whole payload, including unknown fields.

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

-- decode_protobuf_message (private): converts one Protobuf message to JSON text.
--
-- Arguments: _type    its index in _description;
--            _ranges  pairs of start and end offsets in _data. A message that occurs several times has several, which
--                     are merged (protobuf.dev, "Encoding", "Last One Wins");
--            _depth   its nesting level, from 1; values_left, _bytes_left  as in decode_avro().
-- Returns:   the text, and what remains of values_left.
-- Errors:    class 22 if the data is malformed; 54000 if it exceeds a limit.
--
-- The first loop reads the fields, without a function call for most. It writes a singular scalar at once, over any earlier
-- value. Fields may come in any order, so it collects the occurrences of the others in a linked list for each field. The
-- second loop writes those, and decodes nested messages.
CREATE OR REPLACE FUNCTION pgcursus_internal.decode_protobuf_message(
  _description jsonb, _type text, _data bytea, _ranges int[], _depth int, INOUT values_left int, _bytes_left int,
  OUT json_text text)
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _header   CONSTANT jsonb := _description #> ARRAY['types', _type, 'header'];
  _fields   CONSTANT jsonb := _description #> ARRAY['types', _type, 'fields'];
  _at       int;
  _end      int;
  _varint   record;
  -- The current field. _bits is its varint, fixed-width value or length, and its bytes are those from _start to _stop.
  _tag      bigint;
  _wire     int;
  _bits     bigint;
  _start    int;
  _stop     int;
  _field    jsonb;
  _kind     text COLLATE "C";
  _slot     int;
  _text     text;
  -- The tags of the open groups, innermost last, and where the fields of the outermost one start.
  _groups   bigint[];
  _level    int := 0;
  _group_at int;
  -- By slot + 1, after the defaults at index 0. The conversion to jsonb keeps the last member of each name.
  _members  text[] := array_fill(nullif(left(substr(_header ->> 'defaults', 2), -1), ''), '{1}', '{0}');
  _chosen   int[];  -- by oneof: the member's slot + 1
  -- The fields with a list. By slot + 1: the first and the last occurrence in it, or 0.
  _listed   jsonb[];
  _first    int[];
  _last     int[];
  -- By occurrence: the next one of the same field or NULL, and a scalar's text or a message's offsets.
  _item     int := 0;
  _next     int[];
  _texts    text[];
  _starts   int[];
  _stops    int[];
  _parts    int[];
  _decoded  record;
  _entry    jsonb;
  _values   text[];
BEGIN
  IF _depth > 100 THEN
    RAISE program_limit_exceeded USING MESSAGE = 'messages are nested more than 100 levels deep';
  END IF;
  values_left := values_left - (_header -> 'weight')::int;
  _bytes_left := _bytes_left - coalesce(octet_length(_members[0]), 0);

  FOR _range IN 1..cardinality(_ranges) BY 2 LOOP
    _at := _ranges[_range];
    _end := _ranges[_range + 1];
    WHILE (_at < _end OR _level > 0) AND values_left >= 0 AND _bytes_left >= 0 LOOP
      values_left := values_left - 1;
      _tag := get_byte(_data, _at)::bigint;
      _start := _at + 1;
      IF _tag >= 128 THEN
        _varint := read_varint(_data, _at);
        _tag := _varint.bits;
        _start := _varint.next_at;
      END IF;
      _wire := (_tag & 7)::int;
      IF _tag NOT BETWEEN 8 AND 4294967295 OR _wire > 5 THEN
        RAISE invalid_binary_representation USING MESSAGE = format('invalid tag with field number %s and wire type %s', _tag >> 3, _wire);
      ELSIF _wire IN (0, 2) THEN
        _bits := get_byte(_data, _start)::bigint;
        _stop := _start + 1;
        IF _bits >= 128 THEN
          _varint := read_varint(_data, _start);
          _bits := _varint.bits;
          _stop := _varint.next_at;
        END IF;
        IF _wire = 2 THEN
          IF _bits NOT BETWEEN 0 AND _end - _stop THEN
            RAISE invalid_binary_representation USING MESSAGE = format('invalid length %s of field %s', _bits, _tag >> 3);
          END IF;
          _start := _stop;
          _stop := _stop + _bits::int;
        END IF;
        _at := _stop;
      ELSIF _wire IN (1, 5) THEN
        _at := _start + CASE _wire WHEN 1 THEN 8 ELSE 4 END;
        _bits := read_little_endian(_data, _start, _at - _start);
      ELSIF _wire = 3 THEN  -- a group has no length, so its fields are skipped until its end tag
        IF _depth + _level >= 100 THEN
          RAISE program_limit_exceeded USING MESSAGE = 'messages are nested more than 100 levels deep';
        ELSIF _level = 0 THEN
          _group_at := _start;
        END IF;
        _level := _level + 1;
        _groups[_level] := _tag;
        _at := _start;
      ELSIF _level = 0 THEN
        RAISE invalid_binary_representation USING MESSAGE = format('group %s ends without having started', _tag >> 3);
      ELSIF _groups[_level] <> _tag - 1 THEN
        RAISE invalid_binary_representation USING
          MESSAGE = format('group %s ends with the tag of group %s', _groups[_level] >> 3, _tag >> 3);
      ELSE  -- the end tag stands for the whole group
        _level := _level - 1;
        _wire := 3;
        _stop := _at;
        _at := _start;
        _start := _group_at;
      END IF;
      IF _at > _end THEN
        RAISE invalid_binary_representation USING MESSAGE = format('field %s extends beyond its message', _tag >> 3);
      END IF;
      CONTINUE WHEN _level > 0;

      _field := _fields -> (_tag >> 3)::text;
      _kind := _field ->> 'kind';
      IF _wire = (_field -> 'wire')::int THEN
        _text := CASE _kind
                   WHEN 'string' THEN render_string(substr(_data, _start + 1, _bits::int))
                   WHEN 'message' THEN ''
                   WHEN 'bytes' THEN render_bytes(substr(_data, _start + 1, _bits::int))
                   ELSE render_protobuf_number(_description, _field, _kind, _bits) END;
      ELSIF _wire = 2 AND _field ? 'repeated' AND _kind <> 'message' THEN
        _decoded := decode_protobuf_packed(_description, _field, substr(_data, _start + 1, _bits::int), values_left, _bytes_left);
        values_left := _decoded.values_left;
        _text := _decoded.json_text;
      ELSE
        _text := NULL;
      END IF;
      CONTINUE WHEN _text IS NULL;  -- an unknown field

      _slot := (_field -> 'slot')::int + 1;
      IF _field ? 'oneof' THEN
        IF _chosen IS NULL THEN
          _chosen := array_fill(NULL::int, ARRAY[(_header -> 'oneofs')::int]);
        ELSIF _chosen[(_field -> 'oneof')::int] <> _slot THEN
          _members[_chosen[(_field -> 'oneof')::int]] := NULL;
          IF _item > 0 THEN
            _first[_chosen[(_field -> 'oneof')::int]] := 0;
          END IF;
        END IF;
        _chosen[(_field -> 'oneof')::int] := _slot;
      END IF;
      IF _kind <> 'message' AND NOT _field ? 'repeated' THEN
        _text := (_description #> ARRAY['types', _type, 'names', (_slot - 1)::text])::text || ':' || _text;
        _members[_slot] := _text;
      ELSE
        IF _item = 0 THEN
          _first := array_fill(0, ARRAY[(_header -> 'count')::int]);
          _last := _first;
        END IF;
        _item := _item + 1;
        _next[_item] := NULL;
        IF _kind = 'message' THEN
          _starts[_item] := _start;
          _stops[_item] := _stop;
        ELSE
          _texts[_item] := _text;
        END IF;
        IF _last[_slot] = 0 THEN
          _listed := array_append(_listed, _field);
        END IF;
        IF _first[_slot] = 0 THEN
          _first[_slot] := _item;
        ELSE
          _next[_last[_slot]] := _item;
        END IF;
        _last[_slot] := _item;
      END IF;
      _bytes_left := _bytes_left - octet_length(_text);
    END LOOP;
  END LOOP;

  FOREACH _field IN ARRAY coalesce(_listed, '{}') LOOP
    _slot := (_field -> 'slot')::int + 1;
    _item := _first[_slot];
    CONTINUE WHEN _item = 0;  -- replaced by another member of its oneof
    _kind := _field ->> 'kind';
    _values := NULL;
    WHILE _item IS NOT NULL AND values_left >= 0 AND _bytes_left >= 0 LOOP
      IF _kind <> 'message' THEN
        _values := array_append(_values, _texts[_item]);
      ELSE
        _parts := array_append(_parts, _starts[_item]);
        _parts := array_append(_parts, _stops[_item]);
        IF _next[_item] IS NULL OR _field ? 'repeated' THEN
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
          _parts := NULL;
        END IF;
      END IF;
      _item := _next[_item];
    END LOOP;
    _text := (_description #> ARRAY['types', _type, 'names', (_slot - 1)::text])::text;
    _bytes_left := _bytes_left - octet_length(_text);
    _members[_slot] := format(CASE WHEN _field ? 'map' THEN '%s:{%s}' WHEN _field ? 'repeated' THEN '%s:[%s]' ELSE '%s:%s' END,
                              _text, array_to_string(_values, ','));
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

-- render_protobuf_number (private): returns the JSON text of a numeric, bool or enum field. PostgreSQL inlines it.
--
-- Arguments: _field  its entry in _description; _kind  the kind in that entry; _bits  the varint or fixed-width value.
-- Returns:   NULL for an undefined value of a proto2 enum, which counts as an unknown field.
CREATE OR REPLACE FUNCTION pgcursus_internal.render_protobuf_number(_description jsonb, _field jsonb, _kind text, _bits bigint)
RETURNS text
LANGUAGE sql STABLE
AS $$
  SELECT CASE _kind
    WHEN 'int64' THEN _bits::text
    WHEN 'int32' THEN (_bits << 32 >> 32)::text
    WHEN 'bool' THEN (_bits <> 0)::text
    WHEN 'double' THEN render_float(_bits, 8)
    WHEN 'float' THEN render_float(_bits, 4)
    WHEN 'enum' THEN coalesce((_description #> ARRAY['types', _field ->> 'type', (_bits << 32 >> 32)::text])::text,
                              CASE WHEN NOT _field ? 'closed' THEN (_bits << 32 >> 32)::text END)
    WHEN 'uint32' THEN (_bits & 4294967295)::text
    WHEN 'sint32' THEN decode_zigzag(_bits & 4294967295)::text
    WHEN 'sint64' THEN decode_zigzag(_bits)::text
    WHEN 'fixed32' THEN _bits::text
    WHEN 'sfixed32' THEN (_bits << 32 >> 32)::text
    WHEN 'sfixed64' THEN _bits::text
    ELSE (_bits + CASE WHEN _bits < 0 THEN 18446744073709551616 ELSE 0 END)::text  -- uint64, fixed64
  END
$$;

-- decode_protobuf_packed (private): converts a packed repeated field to the JSON text of its items, separated by commas.
--
-- Arguments: _field  its entry in _description; _data  its value; the others are as in decode_protobuf_message().
-- Returns:   the text, or NULL if there are no items, and what remains of values_left.
-- Errors:    class 22 if the data is malformed; 54000 if it exceeds a limit.
CREATE OR REPLACE FUNCTION pgcursus_internal.decode_protobuf_packed(
  _description jsonb, _field jsonb, _data bytea, INOUT values_left int, _bytes_left int, OUT json_text text)
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _kind   CONSTANT text := _field ->> 'kind';
  _size   CONSTANT int := CASE (_field -> 'wire')::int WHEN 1 THEN 8 WHEN 5 THEN 4 END;
  _at     int := 0;
  _varint record;
  _bits   bigint;
  _text   text;
  _items  text[] := '{}'::text[];
BEGIN
  WHILE _at < length(_data) LOOP
    IF _size IS NULL THEN
      _varint := read_varint(_data, _at);
      _bits := _varint.bits;
      _at := _varint.next_at;
    ELSE
      _bits := read_little_endian(_data, _at, _size);
      _at := _at + _size;
    END IF;
    _text := render_protobuf_number(_description, _field, _kind, _bits);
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

-- decode_protobuf_any (private): returns the JSON text of a google.protobuf.Any.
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

-- render_protobuf_well_known (private): returns the JSON text of a well-known type other than Any (protobuf.dev, "ProtoJSON Format").
--
-- Arguments: _form  from the message's header; _fields  the message, decoded like any other.
-- Returns:   NULL if the value is out of range.
CREATE OR REPLACE FUNCTION pgcursus_internal.render_protobuf_well_known(_form text, _fields jsonb)
RETURNS text
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _seconds CONSTANT bigint := (_fields -> 'seconds')::bigint;
  _nanos   CONSTANT bigint := (_fields -> 'nanos')::bigint;
BEGIN
  CASE _form
    WHEN 'wrapper' THEN  -- at most one field is present
      RETURN coalesce(jsonb_path_query_first(_fields, 'strict $.*')::text, 'null');
    WHEN 'timestamp' THEN
      RETURN '"' || format_timestamp(_seconds, _nanos) || 'Z"';
    WHEN 'duration' THEN
      IF _seconds NOT BETWEEN -315576000000 AND 315576000000 OR abs(_nanos) > 999999999 OR _seconds::numeric * _nanos < 0 THEN
        RETURN NULL;
      END IF;
      RETURN format('"%s%s%ss"', CASE WHEN least(_seconds, _nanos) < 0 THEN '-' END, abs(_seconds), format_fraction(abs(_nanos)));
    WHEN 'field_mask' THEN
      RETURN to_json(array_to_string(ARRAY(SELECT jsonb_array_elements_text(_fields -> 'paths')), ','))::text;
    ELSE
      RETURN render_decimal(decode(_fields ->> 'value', 'base64'), (_fields -> 'scale')::int);
  END CASE;
END
$$;
