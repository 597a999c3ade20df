-- save_topic: creates or alters a topic from a settings object, for the console and the SQL API.
--
-- Arguments: _is_new    true: the topic must not exist; false: it must exist;
--            _settings  keys from _configs and _others below; null restores the broker default, and omitted keys are
--              unchanged;
--            the remaining arguments are as in upsert_topic().
-- Errors:    PC001 topic_exists {topic}, topic_not_found {topic}, topic_rejected {topic, reason},
--            invalid_topic_policy {reason}, and as upsert_topic() and set_topic_configs().
-- Tables:    as upsert_topic() and set_topic_configs().
CREATE OR REPLACE FUNCTION pgcursus_internal.save_topic(
  _topic text, _is_new boolean, _settings jsonb, _default_replication_factor int, _default_cleanup_policy text,
  _max_topics bigint, _max_partitions_per_topic bigint, _max_partitions bigint)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _configs CONSTANT text[] := ARRAY['cleanup_policy', 'retention_ms', 'retention_bytes', 'min_in_sync_replicas',
                                    'segment_ms', 'segment_bytes', 'segment_jitter_ms', 'min_compaction_lag_ms',
                                    'max_compaction_lag_ms', 'min_cleanable_dirty_ratio', 'delete_retention_ms'];
  _others  CONSTANT text[] := ARRAY['partitions', 'auth_policy', 'read_acl', 'write_acl'];
  _unknown text;
BEGIN
  SELECT s.name INTO _unknown
    FROM jsonb_object_keys(_settings) AS s (name)
   WHERE s.name <> ALL (_configs || _others);
  IF FOUND THEN
    PERFORM raise_error('invalid_topic_policy', jsonb_build_object('reason', format('unrecognized topic setting "%s"', _unknown)));
  ELSIF _topic !~ '^[A-Za-z0-9._=-]{1,249}$' OR _topic IN ('.', '..') THEN
    PERFORM raise_error('topic_rejected', jsonb_build_object(
      'topic', _topic, 'reason', 'a topic name must have 1 to 249 characters from A-Z a-z 0-9 . _ - ='));
  ELSIF _settings ->> 'auth_policy' NOT IN ('open', 'deny_write', 'deny_read', 'acl') THEN
    PERFORM raise_error('invalid_topic_policy', jsonb_build_object(
      'reason', 'auth_policy must be open, deny_write, deny_read or acl'));
  ELSIF (_settings ->> 'partitions')::numeric NOT BETWEEN 1 AND 2147483647 THEN
    PERFORM raise_error('topic_rejected', jsonb_build_object('topic', _topic, 'reason', 'the number of partitions must be at least 1'));
  END IF;

  PERFORM pg_advisory_xact_lock(partition_lock_key(0, 0));  -- as in upsert_topic()
  IF EXISTS (SELECT FROM topic_definitions t WHERE t.name = _topic) THEN
    IF _is_new THEN
      PERFORM raise_error('topic_exists', jsonb_build_object('topic', _topic));
    END IF;
  ELSIF NOT _is_new THEN
    PERFORM raise_error('topic_not_found', jsonb_build_object('topic', _topic));
  END IF;
  PERFORM FROM upsert_topic(
    _topic, (_settings ->> 'partitions')::int, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL,
    _settings ->> 'auth_policy',
    CASE WHEN _settings ? 'read_acl' THEN ARRAY(SELECT jsonb_array_elements_text(_settings -> 'read_acl')) END,
    CASE WHEN _settings ? 'write_acl' THEN ARRAY(SELECT jsonb_array_elements_text(_settings -> 'write_acl')) END,
    _default_replication_factor, _default_cleanup_policy, _max_topics, _max_partitions_per_topic, _max_partitions);
  UPDATE topic_definitions t SET uses_configs = true WHERE t.name = _topic AND _is_new;
  IF (_settings ->> 'retention_bytes')::bigint = 0 THEN
    _settings := _settings || '{"retention_bytes": null}';  -- the broker default, as in the view topics
  END IF;
  PERFORM set_topic_configs(_topic, _settings - _others, '{}', _default_cleanup_policy, false, false);
EXCEPTION WHEN data_exception THEN
  PERFORM raise_error('invalid_topic_policy', jsonb_build_object('reason', SQLERRM));
END
$$;
