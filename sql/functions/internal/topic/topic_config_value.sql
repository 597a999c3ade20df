-- topic_config_value: validates the value of a topic config, as Kafka parses it.
--
-- Arguments: _name; _given  a string, a number, a boolean, or an array for a list;
--            _keeps_unknown  accept a name that topic_config_rules() does not have.
-- Returns:   the text to store; NULL for JSON null, which removes a config of any name.
-- Errors:    as reject_topic_setting().
CREATE OR REPLACE FUNCTION pgcursus_internal.topic_config_value(_name text, _given jsonb, _keeps_unknown boolean)
RETURNS text
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _spaces   CONSTANT text := E' \t\n\x0b\f\r';
  _value    text := btrim(_given #>> '{}', _spaces);
  _items    text[];
  _rule     record;
  _maximum  bigint;
  _is_valid boolean;
  _expected text;
BEGIN
  SELECT r.* INTO _rule FROM topic_config_rules() r WHERE r.name = _name;
  IF NOT FOUND AND NOT _keeps_unknown THEN
    PERFORM reject_topic_setting(_name, 'unrecognized topic config "%s"', left(_name, 249));
  ELSIF NOT FOUND OR _value IS NULL THEN
    RETURN _given #>> '{}';
  ELSIF jsonb_typeof(_given) = 'array' AND _rule.type = 'list' THEN
    _value := btrim(array_to_string(ARRAY(SELECT jsonb_array_elements_text(_given)), ',', ''), _spaces);
  ELSIF jsonb_typeof(_given) IN ('array', 'object') THEN
    PERFORM reject_topic_setting(
      _name, 'invalid value for topic config "%s": expected a string, number or boolean, not an %s', _name,
      jsonb_typeof(_given));
  ELSIF octet_length(_value) > 31 AND _rule.type NOT IN ('string', 'list') THEN
    PERFORM reject_topic_setting(_name, 'invalid value for topic config "%s": it is too long', _name);
  END IF;

  CASE _rule.type
    WHEN 'boolean' THEN
      _is_valid := lower(_value COLLATE "C") IN ('true', 'false');
      _expected := 'true or false';
    WHEN 'string' THEN
      _is_valid := _rule.choices IS NULL OR _value = ANY (string_to_array(_rule.choices, ','));
      _expected := 'one of ' || _rule.choices;
    WHEN 'list' THEN
      _items := ARRAY(SELECT btrim(i.item, _spaces) FROM string_to_table(_value, ',') AS i (item));
      _is_valid := _items <@ string_to_array(_rule.choices, ',');
      _expected := 'a list of ' || _rule.choices;
      IF _name = 'pgcursus.declared.queues' THEN
        _is_valid := NOT EXISTS (SELECT FROM unnest(_items) i WHERE NOT is_group_name(i));
        _expected := 'a list of queue names';
      ELSIF _rule.choices IS NULL THEN  -- throttled replicas
        _is_valid := _value = '*' OR NOT EXISTS (SELECT FROM unnest(_items) i WHERE i !~ '^([0-9]+:[0-9]+)?$');
        _expected := '* or a list of PARTITION:BROKER';
      END IF;
    WHEN 'double' THEN
      _is_valid := substring(_value FROM '^[+-]?(?:[0-9]+[.]?[0-9]*|[.][0-9]+)(?:[eE][+-]?0*[0-9]{1,2})?$')::numeric
                   BETWEEN 0 AND 1;
      _expected := 'a number between 0 and 1';
    ELSE
      _maximum := coalesce(_rule.maximum, CASE _rule.type WHEN 'int' THEN 2147483647 ELSE 9223372036854775807 END);
      _is_valid := substring(_value FROM '^[+-]?[0-9]+$')::numeric BETWEEN _rule.minimum AND _maximum;
      _expected := format('an integer between %s and %s', _rule.minimum, _maximum);
      IF _name = 'compression.gzip.level' AND _value ~ '^[+-]?0+$' THEN
        _is_valid := false;
        _expected := '-1 or an integer between 1 and 9';
      END IF;
  END CASE;
  IF _is_valid IS NOT TRUE THEN
    PERFORM reject_topic_setting(_name, 'invalid value "%s" for topic config "%s": expected %s',
                                 CASE WHEN octet_length(_value) > 100 THEN '...' ELSE _value END, _name, _expected);
  ELSIF _rule.effect = 'default_only' AND lower(_value COLLATE "C") <> _rule.choices THEN
    PERFORM reject_topic_setting(_name, 'unsupported value "%s" for topic config "%s": %s', _value, _name, _rule.remark);
  END IF;
  RETURN CASE WHEN _rule.type IN ('int', 'long', 'double') THEN _value::numeric::text ELSE _value END;
END
$$;
