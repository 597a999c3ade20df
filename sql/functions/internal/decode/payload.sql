-- Decoding a payload in the schema registry's wire format to JSON, and rendering scalar values.
--
-- Problem
--   SQL users want to query Avro, Protobuf and JSON Schema records without installing an extension. Any producer can
--   write a malformed payload, or a small one that expands to a very large value, and one such record must not abort a
--   query over a topic.
--
-- Design
--   decode_payload_as() reads the schema ID from the first five bytes, and loads the type description that the broker
--   compiled when the schema was registered. SQL therefore needs no schema parser. decode/avro.sql and
--   decode/protobuf.sql interpret the description and return JSON text, which is converted to jsonb at the end. Both
--   use the functions here for strings, bytes, floats, decimals and timestamps. See
--   docs/guides/schemas.md#json-mapping.
--
-- Invariants
--   * decode_payload_as() gives the same response for a schema that does not exist and for one that the caller may not
--     read. It skips the authorizer, and ignores the ticket, only for a schema without references that every caller may read.
--   * decode_payload_as() derives limits for the number of values and the length of the result from the payload's size.
--     It catches data exceptions and exceeded limits, and returns NULL unless the caller asks for errors.
--   * The result does not depend on the caller's extra_float_digits, which decode_payload_as() sets for render_float().
--   * The result has no NUL character, which jsonb cannot store. render_string() and decode_payload_as() replace it.

-- decode_payload_as: implements decode_payload() for the role that _ticket proves; see verified_caller().
CREATE OR REPLACE FUNCTION pgcursus_internal.decode_payload_as(_ticket text, payload bytea, raise_errors boolean)
RETURNS jsonb
LANGUAGE plpgsql STABLE STRICT SECURITY DEFINER COST 10000
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
SET extra_float_digits = 1
AS $$
#print_strict_params off
DECLARE
  _schema_id   int;
  _is_open     boolean;
  _subject     pg_catalog.text;
  _auth_policy pg_catalog.text;
  _schema_type pg_catalog.text;
  _description pg_catalog.jsonb;
BEGIN
  IF length(payload) < 5 OR get_byte(payload, 0) <> 0 THEN
    IF raise_errors THEN
      RAISE invalid_binary_representation USING
        MESSAGE = 'could not decode payload: it is not in the schema registry''s wire format',
        DETAIL = format('Expected a zero byte and a schema ID, but it starts with "%s" in hexadecimal.',
                        encode(substr(payload, 1, 5), 'hex'));
    END IF;
    RETURN NULL;
  END IF;

  _schema_id := ('x' || encode(substr(payload, 2, 4), 'hex'))::bit(32)::int;
  -- The empty path detoasts the description once, instead of at every access. substr() does so for the data.
  SELECT t.schema_type, t.description #> '{}', v.subject, d.auth_policy INTO _schema_type, _description, _subject, _auth_policy
    FROM schema_texts t, subject_versions v
    LEFT JOIN topic_definitions d ON d.name = topic_of_subject(v.subject)
   WHERE t.schema_id = _schema_id AND (t.description IS NOT NULL OR t.schema_type = 'JSON') AND v.schema_id = _schema_id
   LIMIT 1;
  -- These are separate queries, because an index scan takes 30 to 45 kB. If one query takes more than 128 kB, malloc()
  -- can return that memory to the kernel after each record, which takes a third more time.
  _is_open := _subject IS NOT NULL AND NOT EXISTS (SELECT FROM schema_references r WHERE r.schema_id = _schema_id);
  IF _is_open THEN
    -- A subject without a topic has no policy. If this subject is closed, the authorizer also tries the others.
    _is_open := EXISTS (SELECT FROM open_to_all(_subject, coalesce(_auth_policy, 'open'), _uses_group => true));
  END IF;
  IF NOT _is_open THEN
    IF NOT sql_may_read_schema(verified_caller(_ticket), _schema_id) THEN
      _schema_type := NULL;
    END IF;
  END IF;
  IF _schema_type IS NULL THEN
    IF raise_errors THEN
      RAISE undefined_object USING
        MESSAGE = format('could not decode payload: schema %s does not exist or the role may not read it', _schema_id);
    END IF;
    RETURN NULL;
  END IF;

  RETURN decode_data(_schema_id, _schema_type, _description, substr(payload, 6), raise_errors);
END
$$;

-- decode_data: converts the data that follows a schema ID to JSON, without authorizing the caller.
--
-- Arguments: _schema_id  for a message; _schema_type, _description  as in schema_texts; _data; _raises_errors.
-- Returns:   NULL for data that does not fit the schema, unless _raises_errors is set.
CREATE OR REPLACE FUNCTION pgcursus_internal.decode_data(
  _schema_id int, _schema_type text, _description jsonb, _data bytea, _raises_errors boolean)
RETURNS jsonb
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _max_bytes CONSTANT int := least((16 << 20) + 64::bigint * length(_data), 128 << 20)::int;
  _text text;
BEGIN
  IF _schema_type = 'AVRO' THEN
    RETURN decode_avro(_description -> 'nodes', _data, least(200000 + 32::bigint * length(_data), 2000000)::int, _max_bytes)::jsonb;
  ELSIF _schema_type = 'PROTOBUF' THEN
    RETURN decode_protobuf(_description, _data, least(1000000 + 32::bigint * length(_data), 2000000)::int, _max_bytes)::jsonb;
  ELSIF length(_data) > 16 * 2 ^ 20 THEN
    RAISE program_limit_exceeded USING MESSAGE = 'the JSON text is longer than 16 MiB';
  END IF;
  _text := convert_from(rtrim(_data, E'\\x00'::bytea), 'UTF8');  -- padding, as in decode_avro()
  IF strpos(_text, E'\\u0000') > 0 THEN
    -- jsonb cannot store NUL. Escaped backslashes are respelled first, so that they do not start a match.
    _text := replace(replace(_text, E'\\\\', E'\\u005c'), E'\\u0000', E'\\ufffd');
  END IF;
  RETURN _text::jsonb;
EXCEPTION WHEN data_exception OR program_limit_exceeded THEN
  IF _raises_errors THEN
    RAISE USING
      ERRCODE = CASE WHEN SQLSTATE LIKE '54%' THEN 'program_limit_exceeded' ELSE 'invalid_binary_representation' END,
      MESSAGE = format('could not decode payload with %s schema %s: %s', _schema_type, _schema_id,
                       -- The decoders leave it to get_byte() to detect the end of the data.
                       CASE SQLSTATE WHEN '2202E' THEN 'unexpected end of data' ELSE SQLERRM END);
  END IF;
  RETURN NULL;
END
$$;

-- render_string: returns the JSON text of a UTF-8 string. NUL, which jsonb cannot store, becomes U+FFFD.
--
-- Errors:    22021 if it is not UTF-8.
--
-- PostgreSQL inlines it. Escaped backslashes are respelled first, so that they do not start a match.
CREATE OR REPLACE FUNCTION pgcursus_internal.render_string(_bytes bytea)
RETURNS text
LANGUAGE sql STABLE
AS $$
  SELECT to_json(convert_from(
    CASE WHEN position(E'\\x00'::bytea IN _bytes) = 0 THEN _bytes
         ELSE decode(replace(replace(encode(_bytes, 'escape'), E'\\\\', E'\\134'), E'\\000', E'\\357\\277\\275'), 'escape') END,
    'UTF8'))::text
$$;

-- render_bytes: returns the JSON text of binary data, a base64 string without line breaks.
CREATE OR REPLACE FUNCTION pgcursus_internal.render_bytes(_bytes bytea)
RETURNS text
LANGUAGE sql IMMUTABLE
AS $$
  SELECT '"' || replace(encode(_bytes, 'base64'), E'\n', '') || '"'
$$;

-- render_float: returns the JSON text of an IEEE 754 number, with the fewest digits that identify it.
--
-- Arguments: _size  4 or 8 bytes.
-- Returns:   a number, or the string "NaN", "Infinity" or "-Infinity".
--
-- The caller sets extra_float_digits. Scaling by a power of two is exact.
CREATE OR REPLACE FUNCTION pgcursus_internal.render_float(_bits bigint, _size int)
RETURNS text
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _width    CONSTANT int := CASE _size WHEN 4 THEN 23 ELSE 52 END;  -- of the fraction
  _bias     CONSTANT int := CASE _size WHEN 4 THEN 127 ELSE 1023 END;
  _sign     CONSTANT text := CASE (_bits >> (8 * _size - 1)) & 1 WHEN 1 THEN '-' ELSE '' END;
  _exponent CONSTANT int := ((_bits >> _width) & (2 * _bias + 1))::int;
  _fraction CONSTANT bigint := _bits & ((1::bigint << _width) - 1);
  _value    float8;
BEGIN
  IF _exponent = 2 * _bias + 1 THEN
    RETURN CASE _fraction WHEN 0 THEN '"' || _sign || 'Infinity"' ELSE '"NaN"' END;
  END IF;
  _value := (_fraction | ((_exponent > 0)::int::bigint << _width))::float8
            * 2::float8 ^ (greatest(_exponent, 1) - _bias - _width);
  RETURN _sign || CASE _size WHEN 4 THEN _value::float4::text ELSE _value::text END;
END
$$;

-- render_decimal: returns the JSON text of a decimal number.
--
-- Arguments: _unscaled  a big-endian integer in two's complement; _scale  the number of digits after the point.
-- Returns:   NULL beyond 512 bytes or a scale of 1000, because the conversion takes quadratic time.
CREATE OR REPLACE FUNCTION pgcursus_internal.render_decimal(_unscaled bytea, _scale int)
RETURNS text
LANGUAGE plpgsql IMMUTABLE
AS $$
DECLARE
  _value numeric := 0::numeric;
BEGIN
  IF length(_unscaled) > 512 OR _scale NOT BETWEEN -1000 AND 1000 THEN
    RETURN NULL;
  ELSIF substr(_unscaled, 1, 1) >= E'\\x80'::bytea THEN
    _value := -1::numeric;
  END IF;
  FOR _i IN 0..length(_unscaled) - 1 LOOP
    _value := _value * 256 + get_byte(_unscaled, _i);
  END LOOP;
  RETURN (_value::text || 'e' || (-_scale)::text)::numeric::text;
END
$$;

-- format_timestamp: formats a time since 1970 as in RFC 3339, without a time zone.
--
-- Returns:   NULL outside the years 1 to 9999, or if _nanos is not a fraction of a second.
CREATE OR REPLACE FUNCTION pgcursus_internal.format_timestamp(_seconds bigint, _nanos bigint)
RETURNS text
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  IF _seconds NOT BETWEEN -62135596800 AND 253402300799 OR _nanos NOT BETWEEN 0 AND 999999999 THEN
    RETURN NULL;
  END IF;
  -- Days are added separately, because an interval is computed in floating point.
  RETURN to_char(date '1970-01-01' + (_seconds / 86400)::int + make_interval(secs => _seconds % 86400),
                 'YYYY-MM-DD"T"HH24:MI:SS') || format_fraction(_nanos);
END
$$;

-- format_fraction: formats nanoseconds as the fraction of a second, with 0, 3, 6 or 9 digits.
CREATE OR REPLACE FUNCTION pgcursus_internal.format_fraction(_nanos bigint)
RETURNS text
LANGUAGE sql IMMUTABLE
AS $$
  SELECT CASE WHEN _nanos = 0 THEN ''
         ELSE '.' || left(lpad(_nanos::text, 9, '0'),
                          CASE WHEN _nanos % 1000000 = 0 THEN 3 WHEN _nanos % 1000 = 0 THEN 6 ELSE 9 END) END
$$;
