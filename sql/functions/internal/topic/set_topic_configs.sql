-- set_topic_configs: changes a topic's configs.
--
-- Arguments: _topic;
--            _columns  an object with any of these fields:
--              cleanup_policy        a comma-separated list in any order, which may be empty; null: _default_cleanup_policy;
--              retention_ms          null: broker default, or -1 for event streams; -1: unlimited. Replaces retention_hours;
--              retention_bytes       null: broker default; -1: unlimited; 0: nothing is kept;
--              stamps_on_append      null: false;
--              max_ahead_ms          null: an hour;
--              delete_retention_ms   null: a day;
--              max_batch_bytes, max_behind_ms, max_record_bytes, max_compaction_lag_ms  null: no limit;
--              min_in_sync_replicas, segment_ms, segment_bytes, min_cleanable_dirty_ratio  null: broker default;
--              segment_jitter_ms, min_compaction_lag_ms  null: 0;
--            _configs  an object of other configs, as strings; null removes one;
--            _default_cleanup_policy  the broker's default cleanup policy;
--            _replace  reset or remove every config that is not given, except pgcursus.storage.format;
--            _validate_only  check the request but change nothing.
-- Returns:   nothing.
-- Errors:    PC001 topic_not_found {topic}, invalid_min_in_sync_replicas {value, replication_factor},
--            invalid_topic_policy {field, reason}.
-- Tables:    topic_definitions, topic_configs (read, written).
--
-- The revision is incremented, and the brokers are notified, only if something changes.
CREATE OR REPLACE FUNCTION pgcursus_internal.set_topic_configs(
  _topic text, _columns jsonb, _configs jsonb, _default_cleanup_policy text, _replace boolean, _validate_only boolean)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _defaults CONSTANT jsonb := jsonb '{"cleanup_policy": null, "retention_ms": null, "retention_bytes": null,
                                      "min_in_sync_replicas": null, "max_batch_bytes": null,
                                      "stamps_on_append": null, "max_ahead_ms": null, "delete_retention_ms": null,
                                      "max_behind_ms": null, "max_record_bytes": null, "segment_ms": null,
                                      "segment_bytes": null, "segment_jitter_ms": null, "min_compaction_lag_ms": null,
                                      "max_compaction_lag_ms": null, "min_cleanable_dirty_ratio": null}';
  _current  topic_definitions;
  _wanted   topic_definitions;
  _reason   text;
  _kept     jsonb;
BEGIN
  IF NOT _defaults ?& ARRAY(SELECT jsonb_object_keys(_columns)) THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('unrecognized field in %s: expected the fields of %s', _columns, _defaults);
  END IF;
  SELECT t.* INTO _current FROM topic_definitions t WHERE t.name = _topic FOR NO KEY UPDATE;
  IF NOT FOUND THEN
    PERFORM raise_error('topic_not_found', jsonb_build_object('topic', _topic));
  END IF;
  IF _replace THEN
    _columns := _defaults || _columns;
  END IF;
  _wanted := jsonb_populate_record(_current, _columns);
  IF _columns ? 'cleanup_policy' THEN
    _wanted.cleanup_policy_as_set := _wanted.cleanup_policy;
    SELECT string_agg(DISTINCT btrim(i.item, E' \t\n\x0b\f\r'), ',' ORDER BY btrim(i.item, E' \t\n\x0b\f\r') DESC)
      INTO _wanted.cleanup_policy
      FROM string_to_table(_wanted.cleanup_policy, ',') AS i (item);
    _wanted.cleanup_policy :=
      coalesce(_wanted.cleanup_policy, CASE WHEN _wanted.cleanup_policy_as_set = '' THEN 'none' ELSE _default_cleanup_policy END);
  END IF;
  IF _columns ? 'stamps_on_append' THEN
    _wanted.timestamp_type_is_set := _wanted.stamps_on_append IS NOT NULL;
  END IF;
  IF _columns ? 'retention_bytes' THEN
    _wanted.retention_bytes_is_floor := _wanted.retention_bytes IS NOT NULL;
  END IF;
  _wanted.retention_bytes := coalesce(_wanted.retention_bytes, 0);
  _wanted.stamps_on_append := coalesce(_wanted.stamps_on_append, false);
  IF _columns ? 'retention_ms' THEN
    _wanted.retention_hours := 0;
    _wanted.retention_ms := coalesce(_wanted.retention_ms, CASE WHEN _wanted.event_sourcing THEN -1 END);
  END IF;

  -- Kafka accepts a minimum above the replication factor (see required_replicas()), and CRS2 does not.
  IF _wanted.min_in_sync_replicas < 1
     OR (_wanted.min_in_sync_replicas > _wanted.replication_factor AND NOT _wanted.uses_configs
         AND _wanted.min_in_sync_replicas IS DISTINCT FROM _current.min_in_sync_replicas) THEN
    PERFORM raise_error('invalid_min_in_sync_replicas', jsonb_build_object(
      'value', _wanted.min_in_sync_replicas, 'replication_factor', _wanted.replication_factor));
  END IF;
  SELECT format('%s must be at least %s, not %s', c.name, c.minimum, c.value) INTO _reason
    FROM (VALUES ('retention_ms', _wanted.retention_ms, -1), ('retention_bytes', _wanted.retention_bytes, -1),
                 ('max_batch_bytes', _wanted.max_batch_bytes, 0), ('max_record_bytes', _wanted.max_record_bytes, 1),
                 ('max_ahead_ms', _wanted.max_ahead_ms, 0), ('max_behind_ms', _wanted.max_behind_ms, 0),
                 ('delete_retention_ms', _wanted.delete_retention_ms, 0), ('segment_ms', _wanted.segment_ms, 1),
                 ('segment_bytes', _wanted.segment_bytes, 14), ('segment_jitter_ms', _wanted.segment_jitter_ms, 0),
                 ('min_compaction_lag_ms', _wanted.min_compaction_lag_ms, 0),
                 ('max_compaction_lag_ms', _wanted.max_compaction_lag_ms, 1)) AS c (name, value, minimum)
   WHERE c.value < c.minimum;
  _reason := CASE
    WHEN _reason IS NOT NULL THEN _reason
    WHEN _wanted.cleanup_policy NOT IN ('delete', 'compact', 'delete,compact') AND _wanted.cleanup_policy_as_set <> '' THEN
      'cleanup_policy must be delete, compact, both or empty'
    WHEN _wanted.event_sourcing AND _wanted.cleanup_policy <> 'delete' THEN
      'cleanup_policy of an event_sourcing topic must be delete'
    WHEN _wanted.is_packed AND _wanted.cleanup_policy <> 'delete' THEN
      'cleanup_policy of a topic with pgcursus.storage.format=packed must be delete'
    WHEN _wanted.min_cleanable_dirty_ratio NOT BETWEEN 0 AND 1 OR scale(_wanted.min_cleanable_dirty_ratio) > 100 THEN
      format('min_cleanable_dirty_ratio must be between 0 and 1 with at most 100 decimal places, not %s',
             _wanted.min_cleanable_dirty_ratio)
    WHEN _wanted.min_compaction_lag_ms > _wanted.max_compaction_lag_ms THEN
      format('min.compaction.lag.ms (%s) must not be greater than max.compaction.lag.ms (%s)',
             _wanted.min_compaction_lag_ms, _wanted.max_compaction_lag_ms)
    WHEN octet_length(_configs::text) > 65536
         OR EXISTS (SELECT FROM jsonb_object_keys(_configs) AS c (key) WHERE octet_length(c.key) NOT BETWEEN 1 AND 249) THEN
      'configs must have names of 1 to 249 bytes and a total size of at most 64 KiB' END;
  IF _reason IS NOT NULL THEN
    PERFORM raise_error('invalid_topic_policy', jsonb_build_object(
      'field', split_part(_reason, ' ', 1), 'reason', _reason));
  END IF;

  SELECT coalesce(jsonb_object_agg(c.key, c.value), '{}') INTO _kept
    FROM topic_configs c WHERE c.topic_id = _current.topic_id;
  IF _replace AND _current.is_packed THEN
    _configs := jsonb_build_object('pgcursus.storage.format', _kept -> 'pgcursus.storage.format') || _configs;
  END IF;
  _configs := jsonb_strip_nulls(CASE WHEN _replace THEN '{}' ELSE _kept END || _configs);
  IF selects_packed_format(_configs) <> _current.is_packed THEN
    PERFORM raise_error('invalid_topic_policy', jsonb_build_object(
      'field', 'pgcursus.storage.format',
      'reason', format('pgcursus.storage.format of topic "%s" cannot be changed after creation', _topic)));
  END IF;
  IF _validate_only OR (_wanted IS NOT DISTINCT FROM _current AND _configs = _kept) THEN
    RETURN;
  END IF;
  DELETE FROM topic_configs c WHERE c.topic_id = _current.topic_id AND _configs ->> c.key IS DISTINCT FROM c.value;
  INSERT INTO topic_configs (topic_id, key, value)
  SELECT _current.topic_id, c.key, c.value FROM jsonb_each_text(_configs) AS c (key, value)
      ON CONFLICT DO NOTHING;
  PERFORM store_topic_definition(_wanted, false);
  IF _wanted.min_in_sync_replicas IS DISTINCT FROM _current.min_in_sync_replicas THEN
    PERFORM warn_of_unmet_minimum(_wanted);
  END IF;
  PERFORM audit('alter_topic_configs', 'topic', _topic,
                changed_fields(to_jsonb(_current), to_jsonb(_wanted)) || changed_fields(_kept, _configs));
  PERFORM notify_brokers('control', 'topic ' || _topic);
END
$$;
