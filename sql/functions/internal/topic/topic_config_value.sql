-- topic_config_value: validates the value of a topic config, and converts it for set_topic_configs().
--
-- Arguments: _name  a config in topic_config_rules(); _given  its value, as a Kafka client would send it.
-- Returns:   the value of the config's column, or _given if it has no column.
-- Errors:    PC001 invalid_topic_policy {field, reason}.
--
-- The rules and messages are those of topic_config_check() in broker/topic/topic_configs.c.
CREATE OR REPLACE FUNCTION pgcursus_internal.topic_config_value(_name text, _given text)
RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _spaces CONSTANT text := E' \t\n\x0b\f\r';
  _value  CONSTANT text := btrim(_given, _spaces);
  _items  CONSTANT text[] := ARRAY(SELECT btrim(i.item, _spaces) FROM string_to_table(_value, ',') AS i (item));
  _rule     record;
  _maximum  bigint;
  _is_valid boolean;
  _expected text;
  _reason   text;
BEGIN
  SELECT r.* INTO STRICT _rule FROM topic_config_rules() r WHERE r.name = _name;
  CASE _rule.type
    WHEN 'boolean' THEN
      _is_valid := lower(_value COLLATE "C") IN ('true', 'false');
      _expected := 'true or false';
    WHEN 'string' THEN
      _is_valid := _rule.choices IS NULL OR _value = ANY (_rule.choices);
      _expected := 'one of ' || array_to_string(_rule.choices, ',');
    WHEN 'list' THEN
      _is_valid := _items <@ _rule.choices;
      _expected := 'a list of ' || array_to_string(_rule.choices, ',');
      IF _rule.choices IS NULL THEN  -- throttled replicas
        _is_valid := _value = '*' OR NOT EXISTS (SELECT FROM unnest(_items) AS i (item) WHERE i.item !~ '^([0-9]+:[0-9]+)?$');
        _expected := '* or a list of PARTITION:BROKER';
      END IF;
    WHEN 'ratio' THEN
      _is_valid := substring(left(_value, 31) FROM '^[+-]?(?:[0-9]+[.]?[0-9]*|[.][0-9]+)(?:[eE][+-]?0*[0-9]{1,3})?$')::numeric
                   BETWEEN 0 AND 1;
      _expected := 'a number between 0 and 1';
    ELSE
      _maximum := coalesce(_rule.maximum, CASE _rule.type WHEN 'int' THEN 2147483647 ELSE 9223372036854775807 END);
      _is_valid := substring(left(_value, 31) FROM '^[+-]?[0-9]+$')::numeric BETWEEN _rule.minimum AND _maximum;
      _expected := format('an integer between %s and %s', _rule.minimum, _maximum);
      IF _name = 'compression.gzip.level' AND _value ~ '^[+-]?0+$' THEN
        _is_valid := false;
        _expected := '-1 or an integer between 1 and 9';
      END IF;
  END CASE;

  _reason := CASE
    WHEN octet_length(_value) > 31 AND _rule.type NOT IN ('string', 'list') THEN
      format('invalid value for topic config "%s": it is too long', _name)
    WHEN _is_valid IS NOT TRUE THEN
      format('invalid value "%s" for topic config "%s": expected %s',
             CASE WHEN octet_length(_value) > 100 THEN '...' ELSE _value END, _name, _expected)
    WHEN lower(_value COLLATE "C") <> _rule.only_value THEN
      format('unsupported value "%s" for topic config "%s": %s', _value, _name, _rule.hint)
  END;
  IF _reason IS NOT NULL THEN
    PERFORM raise_error('invalid_topic_policy', jsonb_build_object('field', _name, 'reason', _reason));
  END IF;

  IF _rule.column_name IS NULL THEN
    RETURN to_jsonb(_given);
  ELSIF _name = 'cleanup.policy' THEN
    RETURN to_jsonb(_value);
  ELSIF _name = 'message.timestamp.type' THEN
    RETURN to_jsonb(_value = 'LogAppendTime');
  END IF;
  RETURN to_jsonb(_value::numeric);
END
$$;
