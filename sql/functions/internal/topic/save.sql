-- Creating and changing topics.
--
-- Problem
--   Every protocol and the SQL API can create and change topics, each with its own rules for existing topics and
--   omitted settings. All of them need the same validation, the limits on topics must hold under concurrency, and
--   brokers cache the definitions.
--
-- Design
--   save_topic() serves all of them, and its mode selects the rules. It parses the request (topic/settings.sql), locks
--   the topic's row, builds the new definition and checks it (topic/validation.sql). store_topic() then writes
--   topic_definitions and partition_states, audits the change and notifies the brokers. A request that only validates
--   runs the same code and rolls it back.
--
--   create_topic_as() and alter_topic_as() adapt it to SQL clients, for whom fail_topic_change() translates the errors
--   and store_topic_defaults() keeps the brokers' defaults. add_partitions() and assign_replicas() serve the
--   corresponding Kafka requests.
--
-- Invariants
--   * store_topic() and assign_replicas() increment the revision with every change, so append() detects a broker's
--     outdated definition. A request that changes nothing keeps the revision.
--   * A request that can create a topic or add partitions takes partition_lock_key(0, 0) before the topic's row, which
--     serializes the checks of the limits.
--   * Every partition of a topic has a row in partition_states, which insert_topic() or store_topic() adds in the same
--     transaction.
--   * store_topic() rejects a change after which a table's outbox could no longer publish (check_outboxes_work()).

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
--            _validate_only  check the request but change nothing;
--            _force     also make a change that check_keys_stay() rejects;
--            _needs_copies  reject a new min.insync.replicas that is not met, for a client that cannot show topic_warning().
-- Returns:   as topic_definition().
-- Errors:    PC001 topic_exists {topic}, topic_not_found {topic}, topic_rejected {topic, reason},
--            invalid_min_in_sync_replicas {value, replication_factor}; as parse_topic_settings(), reject_topic_setting(),
--            check_topic_definition(), check_topic_limits(), check_keys_stay() and store_topic().
-- Tables:    topic_defaults (read), topic_definitions (locked), and as store_topic().
--
-- A request that changes anything increments the revision. An advisory lock serializes those that can add partitions.
CREATE OR REPLACE FUNCTION pgcursus_internal.save_topic(
  _topic text, _mode text, _settings jsonb DEFAULT '{}', _configs jsonb DEFAULT '{}', _defaults jsonb DEFAULT NULL,
  _assignments jsonb DEFAULT NULL, _keeps_unknown boolean DEFAULT false, _validate_only boolean DEFAULT false,
  _force boolean DEFAULT false, _needs_copies boolean DEFAULT false)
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
  _minimum int;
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

  -- A config that topic_config_rules() lacks can be removed only if the topic has it. Otherwise its name is misspelled.
  PERFORM topic_config_value(c.key, c.value, _keeps_unknown)
     FROM jsonb_each(_change.configs) c
    WHERE c.value = 'null' AND _settings ? c.key AND NOT _current.configs ? c.key;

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
  _minimum := (_wanted.configs ->> 'min.insync.replicas')::int;
  -- Under its name in Kafka, the config may exceed the replication factor.
  IF _settings ? 'min_in_sync_replicas' AND _minimum > _wanted.replication_factor THEN
    PERFORM raise_error('invalid_min_in_sync_replicas', jsonb_build_object(
      'value', _minimum, 'replication_factor', _wanted.replication_factor));
  END IF;
  -- An unchanged minimum passes, so that other configs can be changed while a standby is missing.
  IF _needs_copies AND _minimum IS DISTINCT FROM _current.min_in_sync_replicas AND _minimum > durable_copies() THEN
    PERFORM reject_topic_setting('min.insync.replicas', 'writes would be rejected: %s. %s', describe_missing_copies(_topic, _minimum),
                                 missing_copies_hint());
  END IF;
  PERFORM check_topic_definition(_current, _wanted);
  IF _wanted.partition_count IS DISTINCT FROM _current.partition_count THEN
    PERFORM check_topic_limits(
      _topic, _is_new, _wanted.partition_count, _added => _wanted.partition_count - coalesce(_current.partition_count, 0),
      _max_topics => (_defaults ->> 'max_topics')::bigint, _max_partitions => (_defaults ->> 'max_partitions')::bigint,
      _max_partitions_per_topic => (_defaults ->> 'max_partitions_per_topic')::bigint);
  END IF;
  IF _force IS NOT TRUE THEN
    PERFORM check_keys_stay(_current, _wanted);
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

-- insert_topic: stores a valid new topic and its partitions.
--
-- Returns:   the definition as stored, with its IDs; NULL if another transaction has just created the topic.
-- Errors:    as charge_principal(); serialization_failure for such a topic above READ COMMITTED.
-- Tables:    topic_definitions, partition_states (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.insert_topic(_wanted pgcursus_internal.topic_definitions)
RETURNS pgcursus_internal.topic_definitions
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _stored topic_definitions;
BEGIN
  INSERT INTO topic_definitions AS t (
    name, log_id, partition_count, replication_factor, idempotent, event_sourcing, aggregate_replay, is_packed,
    cleanup_policy, partitioner, auth_policy, read_acl, write_acl, configs, dead_letters_of, created_by)
  VALUES (
    _wanted.name, nextval('log_ids'), _wanted.partition_count, _wanted.replication_factor, _wanted.idempotent,
    _wanted.event_sourcing, _wanted.aggregate_replay, _wanted.is_packed, _wanted.cleanup_policy, _wanted.partitioner,
    _wanted.auth_policy, _wanted.read_acl, _wanted.write_acl, _wanted.configs, _wanted.dead_letters_of,
    charge_principal('max_topics', format('topic "%s"', _wanted.name)))
      ON CONFLICT DO NOTHING
  RETURNING t.* INTO _stored;
  INSERT INTO partition_states (log_id, partition) SELECT _stored.log_id, generate_series(0, _stored.partition_count - 1);
  RETURN _stored;
END
$$;

-- create_topic_as: implements create_topic() for the role that _ticket proves; see authorize_administrator().
CREATE OR REPLACE FUNCTION pgcursus_internal.create_topic_as(
  _ticket text, topic text, partitions int, settings jsonb, if_not_exists boolean)
RETURNS boolean
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _detail pg_catalog.text;
BEGIN
  PERFORM authorize_administrator(_ticket, 'pgcursus.create_topic');
  PERFORM force_synchronous_commit();
  IF if_not_exists AND EXISTS (SELECT FROM topic_definitions t WHERE t.name = create_topic_as.topic) THEN
    RETURN false;
  END IF;
  PERFORM save_topic(topic, 'create', with_partitions(settings, partitions));
  RETURN true;
EXCEPTION WHEN SQLSTATE 'PC001' THEN
  GET STACKED DIAGNOSTICS _detail = PG_EXCEPTION_DETAIL;
  IF (SQLERRM = 'topic_exists' AND if_not_exists) IS NOT TRUE THEN
    PERFORM fail_topic_change('create', topic, SQLERRM, _detail::jsonb);
  END IF;
  RETURN false;
END
$$;

-- alter_topic_as: implements alter_topic() for the role that _ticket proves; see authorize_administrator().
CREATE OR REPLACE FUNCTION pgcursus_internal.alter_topic_as(
  _ticket text, topic text, partitions int, settings jsonb, if_exists boolean, force boolean)
RETURNS boolean
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _detail pg_catalog.text;
BEGIN
  PERFORM authorize_administrator(_ticket, 'pgcursus.alter_topic');
  PERFORM force_synchronous_commit();
  PERFORM save_topic(topic, 'alter', with_partitions(settings, partitions), _force => force);
  RETURN true;
EXCEPTION WHEN SQLSTATE 'PC001' THEN
  GET STACKED DIAGNOSTICS _detail = PG_EXCEPTION_DETAIL;
  IF (SQLERRM = 'topic_not_found' AND if_exists) IS NOT TRUE THEN
    PERFORM fail_topic_change('alter', topic, SQLERRM, _detail::jsonb);
  END IF;
  RETURN false;
END
$$;

-- fail_topic_change: reports an error of raise_error() to an SQL client that creates, alters or drops a topic.
--
-- Arguments: _verb  create, alter or drop; _topic; _code, _fields  as passed to raise_error().
-- Errors:    duplicate_object, undefined_object, object_not_in_prerequisite_state, object_in_use or invalid_parameter_value.
CREATE OR REPLACE FUNCTION pgcursus_internal.fail_topic_change(_verb text, _topic text, _code text, _fields jsonb)
RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _reason CONSTANT text := CASE _code
    WHEN 'invalid_min_in_sync_replicas' THEN
      format('min.insync.replicas (%s) must not be greater than the replication factor (%s)', _fields ->> 'value',
             _fields ->> 'replication_factor')
    ELSE coalesce(_fields ->> 'reason', _code)
  END;
BEGIN
  IF _code = 'topic_exists' THEN
    RAISE EXCEPTION USING ERRCODE = 'duplicate_object', MESSAGE = format('topic "%s" already exists', _topic);
  ELSIF _code = 'topic_not_found' THEN
    RAISE EXCEPTION USING ERRCODE = 'undefined_object', MESSAGE = format('topic "%s" does not exist', _topic);
  ELSIF _code = 'needs_force' THEN
    RAISE EXCEPTION USING ERRCODE = 'object_not_in_prerequisite_state',
      MESSAGE = format('cannot %s topic "%s": %s', _verb, _topic, _reason), HINT = 'To do it anyway, pass force => true.';
  END IF;
  RAISE EXCEPTION USING ERRCODE = CASE _code WHEN 'topic_in_use' THEN 'object_in_use' ELSE 'invalid_parameter_value' END,
    MESSAGE = format('cannot %s topic "%s": %s', _verb, _topic, _reason);
END
$$;

-- add_partitions: increases a topic's partition count.
--
-- Arguments: _topic; _partitions  the new count; _validate_only  check the request but change nothing;
--            _defaults  as in save_topic();
--            _assignments  as in assign_replicas(), for the new partitions; or NULL;
--            _forces_unless_mirrored  pass _force to save_topic(), unless the topic mirrors a table.
-- Returns:   nothing.
-- Errors:    PC001 topic_not_found {topic}, topic_rejected {topic, reason}, and as save_topic().
-- Tables:    as save_topic() and mirrors_of_topic().
CREATE OR REPLACE FUNCTION pgcursus_internal.add_partitions(
  _topic text, _partitions int, _validate_only boolean, _defaults jsonb, _assignments jsonb,
  _forces_unless_mirrored boolean DEFAULT false)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _count    int;
  _replicas int;
  _reason   pg_catalog.text;
BEGIN
  SELECT t.partition_count, t.replication_factor INTO _count, _replicas FROM topic_definitions t WHERE t.name = _topic;
  IF NOT FOUND THEN
    PERFORM raise_error('topic_not_found', jsonb_build_object('topic', _topic));
  ELSIF _partitions <= _count THEN
    PERFORM raise_error('topic_rejected', jsonb_build_object(
      'topic', _topic, 'reason', format('topic already has %s partitions', _count)));
  END IF;
  SELECT CASE WHEN count(*) <> _partitions - _count THEN
                format('%s assignments were given for %s new partitions', count(*), _partitions - _count)
              WHEN bool_or(jsonb_array_length(a.value) <> _replicas) THEN
                format('each new partition must have %s replicas', _replicas) END
    INTO _reason FROM jsonb_each(_assignments) a HAVING _assignments IS NOT NULL;
  IF _reason IS NOT NULL THEN
    PERFORM raise_error('topic_rejected', jsonb_build_object('topic', _topic, 'field', 'assignments', 'reason', _reason));
  END IF;
  PERFORM save_topic(_topic, 'alter', jsonb_build_object('partitions', _partitions), _defaults => _defaults,
                     _assignments => _assignments, _validate_only => _validate_only,
                     _force => _forces_unless_mirrored AND cardinality(mirrors_of_topic(_topic)) = 0);
END
$$;

-- assign_replicas: stores the replicas of some of a topic's partitions (KIP-455). No records move.
--
-- Arguments: _topic; _assignments  an object of partition numbers with arrays of broker IDs, validated by the broker.
-- Errors:    PC001 topic_not_found {topic}.
-- Tables:    topic_definitions, partition_replicas (read, written).
--
-- The topic's replication factor follows once all partitions have the same number of replicas.
CREATE OR REPLACE FUNCTION pgcursus_internal.assign_replicas(_topic text, _assignments jsonb)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _current pgcursus_internal.topic_definitions;
  _changed pgcursus_internal.topic_definitions;
BEGIN
  SELECT t.* INTO _current FROM topic_definitions t WHERE t.name = _topic FOR NO KEY UPDATE;
  IF NOT FOUND THEN
    PERFORM raise_error('topic_not_found', jsonb_build_object('topic', _topic));
  END IF;
  INSERT INTO partition_replicas AS r (topic_id, partition, replicas)
  SELECT _current.topic_id, a.key::int, ARRAY(SELECT jsonb_array_elements_text(a.value)::int)
    FROM jsonb_each(_assignments) a
   WHERE a.key::int < _current.partition_count
      ON CONFLICT (topic_id, partition) DO UPDATE SET replicas = excluded.replicas WHERE r.replicas <> excluded.replicas;
  IF NOT FOUND THEN
    RETURN;
  END IF;

  UPDATE topic_definitions t
     SET revision = t.revision + 1,
         replication_factor = coalesce(
           (SELECT min(cardinality(r.replicas))
              FROM partition_replicas r
             WHERE r.topic_id = t.topic_id
            HAVING count(*) = t.partition_count AND count(DISTINCT cardinality(r.replicas)) = 1),
           t.replication_factor)
   WHERE t.topic_id = _current.topic_id
  RETURNING t.* INTO _changed;
  PERFORM audit('assign_replicas', 'topic', _topic, jsonb_build_object(
    'partitions', (SELECT count(*) FROM jsonb_object_keys(_assignments)), 'replication_factor', _changed.replication_factor));
  PERFORM notify_brokers('control', 'topic ' || _topic);
END
$$;

-- store_topic_defaults: records a starting broker's defaults for topics, so that the SQL API uses them too.
--
-- Arguments: _defaults  an object with the columns of topic_defaults, max_batch_bytes and min_in_sync_replicas.
-- Tables:    topic_defaults, cluster_settings (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.store_topic_defaults(_defaults jsonb)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  UPDATE topic_defaults d
     SET (partitions, replication_factor, cleanup_policy) = (n.partitions, n.replication_factor, n.cleanup_policy)
    FROM jsonb_populate_record(NULL::topic_defaults, _defaults) n
   WHERE (d.partitions, d.replication_factor, d.cleanup_policy) IS DISTINCT FROM (n.partitions, n.replication_factor, n.cleanup_policy);
  UPDATE cluster_settings s
     SET (max_batch_bytes, min_in_sync_replicas) = (n.max_batch_bytes, n.min_in_sync_replicas)
    FROM jsonb_populate_record(NULL::cluster_settings, _defaults) n
   WHERE (s.max_batch_bytes, s.min_in_sync_replicas) IS DISTINCT FROM (n.max_batch_bytes, n.min_in_sync_replicas);
END
$$;

-- topic_warning: the warning for a client that has set a min.insync.replicas that is not met.
--
-- Returns:   NULL if the topic accepts writes with acks=all.
-- Tables:    topic_definitions (read), and as describe_missing_copies().
CREATE OR REPLACE FUNCTION pgcursus_internal.topic_warning(_topic text)
RETURNS text
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT 'writes will be rejected: ' || describe_missing_copies(t.name, t.min_in_sync_replicas) || '. ' || missing_copies_hint()
    FROM topic_definitions t
   WHERE t.name = _topic
$$;

-- store_topic (private): stores a valid definition of a topic that differs from the current one, and notifies the brokers.
--
-- Arguments: as check_topic_definition(). The caller has locked an existing topic's row.
-- Errors:    serialization_failure if another session has just created the topic; as insert_topic() and
--            check_outboxes_work().
-- Tables:    topic_definitions, partition_states, retention_schedule (written), and as grow_groups().
CREATE OR REPLACE FUNCTION pgcursus_internal.store_topic(
  _current pgcursus_internal.topic_definitions, _wanted pgcursus_internal.topic_definitions)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _fields   CONSTANT jsonb := changed_fields(to_jsonb(_current), to_jsonb(_wanted)) - 'name' - 'configs';
  _outboxes oid[];
  _stored   topic_definitions;
BEGIN
  IF _current.topic_id IS NULL THEN
    _stored := insert_topic(_wanted);
    IF _stored.topic_id IS NULL THEN
      RAISE EXCEPTION USING ERRCODE = 'serialization_failure',
        MESSAGE = format('topic "%s" was created by a concurrent transaction', _wanted.name);
    END IF;
  ELSE
    _outboxes := working_outboxes();
    UPDATE topic_definitions t
       SET (partition_count, cleanup_policy, partitioner, auth_policy, read_acl, write_acl, configs, revision) =
           (_wanted.partition_count, _wanted.cleanup_policy, _wanted.partitioner, _wanted.auth_policy, _wanted.read_acl,
            _wanted.write_acl, _wanted.configs, t.revision + 1)
     WHERE t.topic_id = _current.topic_id
    RETURNING t.* INTO STRICT _stored;
    PERFORM check_outboxes_work(_outboxes);
    IF (_stored.cleanup_policy, _stored.configs) <> (_current.cleanup_policy, _current.configs) THEN
      PERFORM schedule_retention(_stored.log_id, p) FROM generate_series(0, _current.partition_count - 1) p;
    END IF;
    IF _stored.partition_count > _current.partition_count THEN
      INSERT INTO partition_states (log_id, partition)
      SELECT _stored.log_id, generate_series(_current.partition_count, _stored.partition_count - 1);
      PERFORM grow_groups(_stored.name, _stored.partition_count);
    END IF;
  END IF;

  IF _stored.min_in_sync_replicas IS DISTINCT FROM _current.min_in_sync_replicas AND topic_warning(_stored.name) IS NOT NULL THEN
    RAISE WARNING USING ERRCODE = '01PC1', MESSAGE = topic_warning(_stored.name);  -- brokers write this code to their log
  END IF;
  PERFORM audit(CASE WHEN _current.topic_id IS NULL THEN 'create_topic'
                     WHEN _fields ? 'partition_count' THEN 'add_partitions'
                     WHEN _fields - 'cleanup_policy' = '{}' THEN 'alter_topic_configs'
                     ELSE 'alter_topic' END,
                'topic', _stored.name, changed_fields(coalesce(_current.configs, '{}'), _stored.configs) || _fields);
  PERFORM notify_brokers('control', 'topic ' || _stored.name);
  PERFORM notify_brokers('control', 'topic ' || t.name)  -- their definitions include source_policy()
     FROM dependent_topics(_stored.name) t;
END
$$;

-- with_partitions (private): adds the argument partitions of create_topic() or alter_topic() to its settings.
--
-- Errors:    as reject_topic_setting().
CREATE OR REPLACE FUNCTION pgcursus_internal.with_partitions(_settings jsonb, _partitions int)
RETURNS jsonb
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  IF jsonb_typeof(_settings) <> 'object' THEN
    PERFORM reject_topic_setting('settings', 'settings must be a JSON object, not %s', left(_settings::text, 100));
  ELSIF _settings ? 'partitions' THEN
    PERFORM reject_topic_setting('partitions', 'partitions is an argument, not a setting');
  END IF;
  RETURN coalesce(_settings, '{}') || jsonb_build_object('partitions', _partitions);
END
$$;
