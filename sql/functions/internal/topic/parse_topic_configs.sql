-- parse_topic_configs: validates an object of Kafka topic configs, and converts it for set_topic_configs().
--
-- Arguments: _settings  config names with strings, numbers or booleans. A list may be an array, and null resets a
--              config. The names in _aliases are also accepted;
--            _is_new    whether the topic is being created.
-- Returns:   columns, configs  the arguments of set_topic_configs().
-- Errors:    PC001 invalid_topic_policy {reason}, and as topic_config_value().
CREATE OR REPLACE FUNCTION pgcursus_internal.parse_topic_configs(
  _settings jsonb, _is_new boolean, OUT columns jsonb, OUT configs jsonb)
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _aliases CONSTANT text[] := ARRAY['cleanup_policy', 'retention_ms', 'retention_bytes', 'min_in_sync_replicas',
                                    'segment_ms', 'segment_bytes', 'segment_jitter_ms', 'min_compaction_lag_ms',
                                    'max_compaction_lag_ms', 'min_cleanable_dirty_ratio', 'delete_retention_ms'];
  _setting record;
  _reason  text;
  _value   jsonb;
BEGIN
  columns := '{}';
  configs := '{}';
  FOR _setting IN
    SELECT s.key, s.value, jsonb_typeof(s.value) AS json_type, r.name, r.type, r.column_name
      FROM jsonb_each(_settings) s
      LEFT JOIN topic_config_rules() r ON r.name = s.key OR (r.column_name = s.key AND s.key = ANY (_aliases))
     ORDER BY s.key COLLATE "C"
  LOOP
    _reason := CASE
      -- As in IncrementalAlterConfigs, an unknown config that was set through another protocol can be removed.
      WHEN _setting.name IS NULL AND (_is_new OR _setting.json_type <> 'null') THEN
        format('unrecognized topic config "%s"', left(_setting.key, 249))
      WHEN columns ? _setting.column_name THEN
        format('duplicate topic config "%s"', _setting.name)
      WHEN _setting.json_type = 'object' OR (_setting.json_type = 'array' AND _setting.type <> 'list') THEN
        format('invalid value for topic config "%s": expected a string, number or boolean, not an %s', _setting.name,
               _setting.json_type)
    END;
    IF _reason IS NOT NULL THEN
      PERFORM raise_error('invalid_topic_policy', jsonb_build_object('reason', _reason));
    END IF;

    _value := CASE _setting.json_type
      WHEN 'null' THEN NULL
      WHEN 'array' THEN
        topic_config_value(_setting.name, array_to_string(ARRAY(SELECT jsonb_array_elements_text(_setting.value)), ',', ''))
      ELSE topic_config_value(_setting.name, _setting.value #>> '{}')
    END;
    IF _setting.key = 'retention_bytes' THEN
      _value := nullif(_value, '0');  -- the broker default, as in the view topics
    END IF;
    IF _setting.column_name IS NULL THEN
      configs := configs || jsonb_build_object(_setting.key, _value);
    ELSE
      columns := columns || jsonb_build_object(_setting.column_name, _value);
    END IF;
  END LOOP;
END
$$;
