-- save_topic: creates or changes a topic, for every protocol and the SQL API.
--
-- Arguments: _mode      create: the topic must not exist; alter: it must; replace: likewise, and omitted configs are
--                       removed; upsert: either; ensure: as create, but the topic may exist if the request would not change it;
--            _settings  as in create_topic(), and partitions. Omitted keys are unchanged, and null restores a default;
--            _configs   further configs. Its keys never name a setting of another kind;
--            _defaults  a broker's partitions, replication_factor, cleanup_policy and partitioner for a new topic, and
--                       its max_topics, max_partitions_per_topic and max_partitions. NULL: topic_defaults, and no limits;
--            _assignments    as in assign_replicas(), or NULL;
--            _keeps_unknown  store configs that topic_config_rules() does not have;
--            _validate_only  check the request but change nothing.
-- Returns:   as topic_definition().
-- Errors:    PC001 topic_exists {topic}, topic_not_found {topic}, topic_rejected {topic, reason}; as
--            parse_topic_settings(), check_topic_definition(), check_topic_limits() and store_topic().
-- Tables:    topic_defaults (read), topic_definitions (locked), and as store_topic().
--
-- A request that changes anything increments the revision. An advisory lock serializes those that can add partitions.
CREATE OR REPLACE FUNCTION pgcursus_internal.save_topic(
  _topic text, _mode text, _settings jsonb DEFAULT '{}', _configs jsonb DEFAULT '{}', _defaults jsonb DEFAULT NULL,
  _assignments jsonb DEFAULT NULL, _keeps_unknown boolean DEFAULT false, _validate_only boolean DEFAULT false)
RETURNS SETOF pgcursus_internal.topic_description
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _change  pg_catalog.record;
  _current pgcursus_internal.topic_definitions;
  _wanted  pgcursus_internal.topic_definitions;
  _is_new  boolean;
BEGIN
  PERFORM check_initial_rows();
  _defaults := coalesce(_defaults, (SELECT to_jsonb(d) FROM topic_defaults d));
  _change := parse_topic_settings(_topic, _settings, _configs, _mode IN ('create', 'ensure'), _keeps_unknown);
  IF _mode IN ('create', 'ensure', 'upsert')
     AND (_topic ~ '^[A-Za-z0-9._=-]{1,249}$' AND _topic NOT IN ('.', '..', '__consumer_offsets')) IS NOT TRUE THEN
    PERFORM raise_error('topic_rejected', jsonb_build_object('topic', _topic, 'reason', CASE
      WHEN _topic IS NULL THEN 'the topic name must not be null'
      WHEN _topic = '__consumer_offsets' THEN 'the name is reserved for the broker'
      ELSE 'a topic name must have 1 to 249 characters from A-Z a-z 0-9 . _ - =' END));
  END IF;

  IF _mode IN ('create', 'ensure', 'upsert') OR _change.fields ? 'partition_count' THEN
    PERFORM pg_advisory_xact_lock(partition_lock_key(0, 0));
  END IF;
  IF _mode = 'create' AND EXISTS (SELECT FROM topic_definitions t WHERE t.name = _topic) THEN
    PERFORM raise_error('topic_exists', jsonb_build_object('topic', _topic));
  END IF;
  SELECT t.* INTO _current FROM topic_definitions t WHERE t.name = _topic AND _mode <> 'create' FOR NO KEY UPDATE;
  _is_new := NOT FOUND;
  IF _is_new AND _mode IN ('alter', 'replace') THEN
    PERFORM raise_error('topic_not_found', jsonb_build_object('topic', _topic));
  ELSIF _is_new THEN
    _change.fields := jsonb_build_object(
      'name', _topic, 'partition_count', _defaults -> 'partitions', 'replication_factor', _defaults -> 'replication_factor',
      'idempotent', false, 'event_sourcing', false, 'aggregate_replay', false, 'auth_policy', 'open', 'read_acl', '{}',
      'write_acl', '{}', 'partitioner', coalesce(_defaults ->> 'partitioner', 'murmur2'), 'configs', jsonb '{}')
      || _change.fields;
  ELSIF _mode IN ('ensure', 'upsert') AND _change.configs ->> 'cleanup.policy' = _current.cleanup_policy THEN
    _change.configs := _change.configs - 'cleanup.policy';  -- restating an inherited policy changes nothing
  END IF;

  _wanted := jsonb_populate_record(_current, _change.fields);
  IF _mode = 'replace' THEN
    _wanted.configs := jsonb_build_object('pgcursus.storage.format', CASE WHEN _current.is_packed THEN 'packed' END);
  END IF;
  _wanted.configs := jsonb_strip_nulls(_wanted.configs || _change.configs);
  IF _wanted.event_sourcing THEN  -- an aggregate is rebuilt from all its events
    _wanted.configs := '{"retention.ms": "-1"}' || _wanted.configs;
  END IF;
  _wanted.is_packed := _wanted.configs @> '{"pgcursus.storage.format": "packed"}';
  IF _is_new OR _mode = 'replace' OR _change.configs ? 'cleanup.policy' THEN
    _wanted.cleanup_policy := CASE
      WHEN NOT _wanted.configs ? 'cleanup.policy' THEN _defaults ->> 'cleanup_policy'
      ELSE coalesce(nullif(concat_ws(',', substring(_wanted.configs ->> 'cleanup.policy' FROM 'delete'),
                                     substring(_wanted.configs ->> 'cleanup.policy' FROM 'compact')), ''), 'none') END;
  END IF;
  IF _mode = 'ensure' AND NOT _is_new AND _wanted IS DISTINCT FROM _current THEN
    PERFORM raise_error('topic_exists', jsonb_build_object('topic', _topic));
  END IF;
  PERFORM check_topic_definition(_current, _wanted);
  IF _wanted.partition_count IS DISTINCT FROM _current.partition_count THEN
    PERFORM check_topic_limits(
      _topic, _is_new, _wanted.partition_count, _added => _wanted.partition_count - coalesce(_current.partition_count, 0),
      _max_topics => (_defaults ->> 'max_topics')::bigint, _max_partitions => (_defaults ->> 'max_partitions')::bigint,
      _max_partitions_per_topic => (_defaults ->> 'max_partitions_per_topic')::bigint);
  END IF;

  BEGIN
    IF _wanted IS DISTINCT FROM _current THEN
      PERFORM store_topic(_current, _wanted);
    END IF;
    IF _assignments IS NOT NULL THEN
      PERFORM assign_replicas(_topic, _assignments);
    END IF;
    RETURN QUERY SELECT d.* FROM topic_definition(_topic) d;
    IF _validate_only THEN
      RAISE EXCEPTION USING ERRCODE = 'PC003';  -- rolls back the block but keeps the result
    END IF;
  EXCEPTION WHEN SQLSTATE 'PC003' THEN
    NULL;
  END;
END
$$;
