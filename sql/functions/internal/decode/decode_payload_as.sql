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
  _schema_type pg_catalog.text;
  _description pg_catalog.jsonb;
  _data        pg_catalog.bytea;
  _max_bytes   int;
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
  IF sql_may_read_schema(verified_caller(_ticket), _schema_id) THEN
    -- The empty path detoasts the description once, instead of at every access. substr() does so for the data.
    SELECT t.schema_type, t.description #> '{}' INTO _schema_type, _description
      FROM schema_texts t
     WHERE t.schema_id = _schema_id AND (t.description IS NOT NULL OR t.schema_type = 'JSON');
  END IF;
  IF _schema_type IS NULL THEN
    IF raise_errors THEN
      RAISE undefined_object USING
        MESSAGE = format('could not decode payload: schema %s does not exist or the role may not read it', _schema_id);
    END IF;
    RETURN NULL;
  END IF;

  _data := substr(payload, 6);
  _max_bytes := least(16 * 2 ^ 20 + 64.0 * length(_data), 128 * 2 ^ 20)::int;
  BEGIN
    IF _schema_type = 'AVRO' THEN
      RETURN decode_avro(_description -> 'nodes', _data, least(2e5 + 32.0 * length(_data), 2e6)::int, _max_bytes)::jsonb;
    ELSIF _schema_type = 'PROTOBUF' THEN
      RETURN decode_protobuf(_description, _data, least(1e6 + 32.0 * length(_data), 2e6)::int, _max_bytes)::jsonb;
    ELSIF length(_data) > 16 * 2 ^ 20 THEN
      RAISE program_limit_exceeded USING MESSAGE = 'the JSON text is longer than 16 MiB';
    END IF;
    _data := rtrim(_data, E'\\x00'::bytea);  -- padding, as in decode_avro()
    -- jsonb cannot store NUL. Escaped backslashes are respelled first, so that they do not start a match.
    RETURN replace(replace(convert_from(_data, 'UTF8'), E'\\\\', E'\\u005c'), E'\\u0000', E'\\ufffd')::jsonb;
  EXCEPTION WHEN data_exception OR program_limit_exceeded THEN
    IF raise_errors THEN
      RAISE USING
        ERRCODE = CASE WHEN SQLSTATE LIKE '54%' THEN 'program_limit_exceeded' ELSE 'invalid_binary_representation' END,
        MESSAGE = format('could not decode payload with %s schema %s: %s', _schema_type, _schema_id,
                         -- The decoders leave it to get_byte() to detect the end of the data.
                         CASE SQLSTATE WHEN '2202E' THEN 'unexpected end of data' ELSE SQLERRM END);
    END IF;
    RETURN NULL;
  END;
END
$$;
