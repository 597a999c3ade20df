-- Decoding Avro's binary encoding to JSON text.
--
-- Problem
--   Avro data has no field names or type tags, so it can be read only by following its schema. A recursive decoder that
--   returns the text of each nested value would copy that text once per level. Some values take no bytes, so the size
--   of the payload does not limit the size of the result.
--
-- Design
--   decode_avro() walks the nodes of the type description in one loop with an explicit stack, collects the pieces of
--   the result in an array, and joins them once. render_avro_bytes() and render_avro_time() apply the logical types. A
--   value that is out of range for its logical type is rendered as its underlying type.
--
-- Invariants
--   * decode_avro() checks each length and each union or enum index before it uses them. get_byte() detects the end of
--     the data.
--   * decode_avro() charges every value against the caller's limits, and rejects more than 1,000 levels of nesting.
--   * Only zero bytes may follow the value (decode_avro()).

-- decode_avro: converts Avro's binary encoding to JSON text (Avro 1.12, "Binary Encoding").
--
-- Arguments: _nodes  the type description; see broker/registry/format/avro/avro_describe.c;
--            _values_left, _bytes_left  limits for the number of values and the length of the result. An array or object
--                    counts as four values, for the memory that the conversion to jsonb takes.
-- Errors:    class 22 if the data is malformed; 54000 if it exceeds a limit.
--
-- Each iteration reads one value, or opens a record, array or map, and then finds the next node. The stack is explicit
-- and the result is joined once, so the time does not depend on the depth. A call of read_varint() costs as much as
-- the rest of a value, so numbers of one byte are read in place.
CREATE OR REPLACE FUNCTION pgcursus_internal.decode_avro(_nodes jsonb, _data bytea, _values_left int, _bytes_left int)
RETURNS text
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _at        int := 0;
  _node      jsonb := _nodes -> 0;
  _kind      text COLLATE "C";
  _varint    record;
  _number    bigint;
  _prefix    text := '';  -- the comma and the name that precede the value
  _text      text;
  _pieces    text[] := '{}'::text[];
  -- The innermost open container. Plain variables cost less than the top of a stack.
  _container int := 0;    -- 0 none, or one of the following
  _record    CONSTANT int := 1;
  _array     CONSTANT int := 2;
  _map       CONSTANT int := 3;
  _child     int;         -- the node of the next field, or of the items
  _remaining int := 0;    -- fields, or items in the current block
  _block_end int;         -- NULL unless the current block states its size
  -- These four variables for each outer container, outermost first.
  _stack     int[] := '{}'::int[];
  _depth     int := 0;
BEGIN
  IF _node ->> 'kind' = 'bytes' THEN
    RETURN render_avro_bytes(_node, _data);  -- Confluent's serializers write no length at the top level
  END IF;
  _values_left := _values_left - 1;  -- every other value is charged with its record or block

  <<each_value>>
  LOOP
    _kind := _node ->> 'kind';
    IF _kind IN ('string', 'long', 'int', 'union', 'enum', 'bytes') THEN  -- these begin with a number
      IF get_byte(_data, _at) < 128 THEN
        _number := decode_zigzag(get_byte(_data, _at));
        _at := _at + 1;
      ELSE
        _varint := read_varint(_data, _at);
        _number := decode_zigzag(_varint.bits);
        _at := _varint.next_at;
      END IF;

      IF _kind IN ('string', 'bytes') THEN
        IF _number NOT BETWEEN 0 AND length(_data) - _at THEN
          RAISE invalid_binary_representation USING
            MESSAGE = format('invalid length %s with %s bytes remaining', _number, length(_data) - _at);
        END IF;
        _text := CASE _kind WHEN 'string' THEN render_string(substr(_data, _at + 1, _number::int))
                 ELSE render_avro_bytes(_node, substr(_data, _at + 1, _number::int)) END;
        _at := _at + _number::int;
      ELSIF _kind IN ('long', 'int') THEN
        IF _number NOT BETWEEN -2147483648 AND 2147483647 AND _kind = 'int' THEN
          RAISE invalid_binary_representation USING MESSAGE = format('value %s is out of range for an int', _number);
        END IF;
        _text := coalesce(CASE WHEN _node ? 'logical' THEN render_avro_time(_node ->> 'logical', _number) END, _number::text);
      ELSE
        IF _number < 0 OR _number >= (_node -> 'count')::int THEN
          RAISE invalid_binary_representation USING MESSAGE = format('%s index %s is out of range', _kind, _number);
        END IF;
        _node := _nodes -> ((_node -> 'first')::int + _number::int);
        CONTINUE WHEN _kind = 'union';
        _text := _node::text;
      END IF;
    ELSIF _kind IN ('record', 'array', 'map') THEN
      IF _depth >= 1000 THEN
        RAISE program_limit_exceeded USING MESSAGE = 'values are nested more than 1000 levels deep';
      END IF;
      _stack[4 * _depth + 1] := _container;
      _stack[4 * _depth + 2] := _child;
      _stack[4 * _depth + 3] := _remaining;
      _stack[4 * _depth + 4] := _block_end;
      _depth := _depth + 1;
      _container := CASE _kind WHEN 'record' THEN _record WHEN 'array' THEN _array ELSE _map END;
      _child := (_node -> 'first')::int;
      _remaining := CASE _container WHEN _record THEN (_node -> 'count')::int ELSE 0 END;
      _values_left := _values_left - 3 - _remaining;
      _block_end := NULL;
      _text := CASE _container WHEN _array THEN '[' ELSE '{' END;
    ELSIF _kind = 'null' THEN
      _text := 'null';
    ELSIF _kind = 'double' THEN
      _text := render_float(read_little_endian(_data, _at, 8), 8);
      _at := _at + 8;
    ELSIF _kind = 'boolean' THEN
      IF get_byte(_data, _at) > 1 THEN
        RAISE invalid_binary_representation USING MESSAGE = format('invalid boolean %s', get_byte(_data, _at));
      END IF;
      _text := (get_byte(_data, _at) = 1)::text;
      _at := _at + 1;
    ELSIF _kind = 'float' THEN
      _text := render_float(read_little_endian(_data, _at, 4), 4);
      _at := _at + 4;
    ELSE  -- fixed
      _number := (_node -> 'size')::bigint;
      IF _number NOT BETWEEN 0 AND length(_data) - _at THEN
        RAISE invalid_binary_representation USING
          MESSAGE = format('invalid length %s with %s bytes remaining', _number, length(_data) - _at);
      END IF;
      _text := render_avro_bytes(_node, substr(_data, _at + 1, _number::int));
      _at := _at + _number::int;
    END IF;

    _pieces := array_append(_pieces, _prefix || _text);
    _bytes_left := _bytes_left - octet_length(_prefix) - octet_length(_text);
    IF _values_left < 0 OR _bytes_left < 0 THEN
      RAISE program_limit_exceeded USING MESSAGE = 'the decoded value is too large';
    END IF;

    -- Start the next block, or close the containers that are complete.
    WHILE _remaining = 0 LOOP
      EXIT each_value WHEN _depth = 0;
      IF _container <> _record THEN
        IF _block_end <> _at THEN
          RAISE invalid_binary_representation USING MESSAGE = 'the size of a block does not match its items';
        END IF;
        _block_end := NULL;
        IF get_byte(_data, _at) & 129 = 0 THEN  -- a count of one byte that is not negative
          _number := decode_zigzag(get_byte(_data, _at));
          _at := _at + 1;
        ELSE
          _varint := read_varint(_data, _at);
          _number := decode_zigzag(_varint.bits);
          IF _number < 0 THEN
            _varint := read_varint(_data, _varint.next_at);
            _block_end := (_varint.next_at + decode_zigzag(_varint.bits))::int;
          END IF;
          _at := _varint.next_at;
        END IF;
        IF _number NOT BETWEEN -_values_left AND _values_left THEN
          RAISE program_limit_exceeded USING MESSAGE = format('a block of %s items is too large', abs(_number::numeric));
        END IF;
        _remaining := abs(_number)::int;
        _values_left := _values_left - _remaining;
        EXIT WHEN _remaining > 0;
      END IF;
      _text := CASE _container WHEN _array THEN ']' ELSE '}' END;
      _pieces := array_append(_pieces, _text);
      _depth := _depth - 1;
      _container := _stack[4 * _depth + 1];
      _child := _stack[4 * _depth + 2];
      _remaining := _stack[4 * _depth + 3];
      _block_end := _stack[4 * _depth + 4];
    END LOOP;

    _node := _nodes -> _child;
    _remaining := _remaining - 1;
    IF _container = _record THEN
      _prefix := CASE _text WHEN '{' THEN '"' ELSE ',"' END || (_node ->> 'name') || '":';
      _child := _child + 1;
    ELSIF _container = _array THEN
      _prefix := CASE _text WHEN '[' THEN '' ELSE ',' END;
    ELSE
      IF get_byte(_data, _at) < 128 THEN
        _number := decode_zigzag(get_byte(_data, _at));
        _at := _at + 1;
      ELSE
        _varint := read_varint(_data, _at);
        _number := decode_zigzag(_varint.bits);
        _at := _varint.next_at;
      END IF;
      IF _number NOT BETWEEN 0 AND length(_data) - _at THEN
        RAISE invalid_binary_representation USING MESSAGE = format('invalid length %s of a map key', _number);
      END IF;
      _prefix := CASE _text WHEN '{' THEN '' ELSE ',' END || render_string(substr(_data, _at + 1, _number::int)) || ':';
      _at := _at + _number::int;
    END IF;
  END LOOP;

  -- Some producers send their whole buffer, which Avro's own readers accept.
  IF _at < length(rtrim(_data, E'\\x00'::bytea)) THEN
    RAISE invalid_binary_representation USING MESSAGE = format('%s bytes remain after the value', length(_data) - _at);
  END IF;
  RETURN array_to_string(_pieces, '');
END
$$;

-- render_avro_bytes (private): returns the JSON text of an Avro bytes or fixed value, applying its logical type.
--
-- Arguments: _node  the value's type, as in decode_avro().
CREATE OR REPLACE FUNCTION pgcursus_internal.render_avro_bytes(_node jsonb, _bytes bytea)
RETURNS text
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN coalesce(
    CASE _node ->> 'logical'
      WHEN 'decimal' THEN render_decimal(_bytes, (_node -> 'scale')::int)
      WHEN 'uuid' THEN '"' || encode(_bytes, 'hex')::uuid::text || '"'
      WHEN 'duration' THEN format('{"months":%s,"days":%s,"milliseconds":%s}', read_little_endian(_bytes, 0, 4),
                                  read_little_endian(_bytes, 4, 4), read_little_endian(_bytes, 8, 4))
    END,
    render_bytes(_bytes));
END
$$;

-- render_avro_time (private): returns the JSON text of an Avro date, time or timestamp.
--
-- Arguments: _logical  the name of the logical type.
-- Returns:   a string; NULL if the value is out of range.
CREATE OR REPLACE FUNCTION pgcursus_internal.render_avro_time(_logical text, _value bigint)
RETURNS text
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _per_second CONSTANT int := CASE right(_logical, 6) WHEN 'millis' THEN 1000 WHEN 'micros' THEN 1000000 ELSE 1000000000 END;
  _text       text;
BEGIN
  IF _logical = 'date' THEN
    RETURN '"' || left(format_timestamp(_value * 86400, 0), 10) || '"';
  END IF;
  -- Division truncates, but a time before 1970 must be rounded down.
  _text := format_timestamp(_value / _per_second - (_value % _per_second < 0)::int,
                            (_value % _per_second + _per_second) % _per_second * (1000000000 / _per_second));
  IF starts_with(_logical, 'time-') THEN
    RETURN CASE WHEN starts_with(_text, '1970-01-01') THEN '"' || substr(_text, 12) || '"' END;
  END IF;
  RETURN '"' || _text || CASE WHEN starts_with(_logical, 'local-') THEN '"' ELSE 'Z"' END;
END
$$;
