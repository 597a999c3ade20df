-- parse_topic_settings: validates each value of a request to save_topic().
--
-- Arguments: as in save_topic(); _is_new  whether the topic is being created.
-- Returns:   fields   columns of topic_definitions with their new values;
--            configs  Kafka's config names with strings, or with null to remove one.
-- Errors:    as topic_field_value() and topic_config_value().
CREATE OR REPLACE FUNCTION pgcursus_internal.parse_topic_settings(
  _topic text, _settings jsonb, _configs jsonb, _is_new boolean, _keeps_unknown boolean, OUT fields jsonb, OUT configs jsonb)
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _fields  CONSTANT text[] := '{partitions,replication_factor,idempotent,event_sourcing,aggregate_replay,partitioner,
                                auth_policy,read_acl,write_acl}'::text[];
  _aliases CONSTANT text[] := '{cleanup_policy,retention_ms,retention_bytes,segment_ms,segment_bytes,segment_jitter_ms,
                                min_compaction_lag_ms,max_compaction_lag_ms,min_cleanable_dirty_ratio,delete_retention_ms}'::text[];
  _given   record;
  _name    text;
  _value   text;
BEGIN
  IF octet_length((_settings - _fields || _configs)::text) > 65536 THEN
    PERFORM reject_topic_setting('configs', 'configs must have a total size of at most 64 KiB');
  END IF;
  SELECT jsonb_strip_nulls(coalesce(jsonb_object_agg(CASE s.key WHEN 'partitions' THEN 'partition_count' ELSE s.key END,
                                                     topic_field_value(_topic, s.key, s.value)), '{}'))
    INTO fields
    FROM jsonb_each(_settings) s
   WHERE s.key = ANY (_fields);

  configs := '{}'::jsonb;
  FOR _given IN
    SELECT s.key COLLATE "C" AS key, s.value, s.key AS alias FROM jsonb_each(_settings - _fields) s
     UNION ALL
    SELECT c.key, c.value, NULL FROM jsonb_each(_configs) c
     ORDER BY 1
  LOOP
    _name := CASE WHEN _given.alias = ANY (_aliases) THEN replace(_given.alias, '_', '.')
                  WHEN _given.alias = 'retention_hours' THEN 'retention.ms'
                  WHEN _given.alias = 'min_in_sync_replicas' THEN 'min.insync.replicas'
                  ELSE _given.key END;
    IF configs ? _name THEN
      PERFORM reject_topic_setting(_name, 'duplicate topic config "%s"', _name);
    END IF;
    -- As in IncrementalAlterConfigs, an unknown config that was set through another protocol can be removed.
    _value := topic_config_value(_name, _given.value, _keeps_unknown OR (_given.value = 'null' AND NOT _is_new));
    -- These three have the meaning of CRS2, whose minimum must be met even if fewer replicas exist.
    IF _given.alias IN ('retention_hours', 'retention_bytes') AND _value = '0' THEN
      _value := NULL;
    ELSIF _given.alias = 'retention_hours' AND _value <> '-1' THEN
      _value := (_value::numeric * 3600000)::text;
    ELSIF _given.alias = 'min_in_sync_replicas' THEN
      configs := configs || jsonb_build_object('pgcursus.min.insync.strict', CASE WHEN _value::int > 1 THEN 'true' END);
    END IF;
    configs := configs || jsonb_build_object(_name, _value);
  END LOOP;
END
$$;
