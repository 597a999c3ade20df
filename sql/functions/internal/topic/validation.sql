-- Checking a topic's definition as a whole.
--
-- Problem
--   Settings that are valid one by one can contradict each other, the records that the topic already has, or the groups
--   that use it. A constraint sees only the new row, and cannot tell the client what to change.
--
-- Design
--   save_topic() passes the current and the new definition to check_topic_definition(), which calls check_tiering() for
--   the configs of tiered storage. check_topic_limits() compares the numbers of topics and partitions with a broker's
--   limits. check_keys_stay() rejects a valid change that the caller has to force. The functions only read, and raise
--   the first error that they find.
--
-- Invariants
--   * The number of partitions never decreases, and idempotent, event_sourcing, aggregate_replay and the storage format
--     never change.
--   * A packed or event-sourcing topic has the cleanup policy delete. Constraints of topic_definitions repeat this
--     rule.
--   * A tiered topic is not compacted, has no event streams and is not a dead-letter topic (check_tiering()).
--   * check_topic_limits() allows at most 65,536 partitions per topic, whatever the broker's limit, because a lock key
--     has 16 bits for the partition.
--   * A compacted topic with records changes its number of partitions or its partitioner only by force.

-- check_topic_definition: checks that the settings of a topic fit each other, and what exists.
--
-- Arguments: _current  the existing definition, or NULL; _wanted  the new one, without its generated columns.
-- Errors:    PC001 topic_rejected {topic, reason}, and as reject_topic_setting().
-- Tables:    group_definitions, group_members (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.check_topic_definition(
  _current pgcursus_internal.topic_definitions, _wanted pgcursus_internal.topic_definitions)
RETURNS void
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _configs CONSTANT jsonb := _wanted.configs;
  _is_new  CONSTANT boolean := _current.topic_id IS NULL;
  _format  CONSTANT text := 'pgcursus.storage.format';
  _reason  text;
BEGIN
  _reason := CASE
    -- Deletion leaves no such group, but a restored or repaired database may have one.
    WHEN _is_new THEN
      (SELECT format('lifecycle cleanup is pending: group %s belongs to a deleted topic of this name', min(g.name))
         FROM group_definitions g
        WHERE g.registered AND g.topics @> ARRAY[_wanted.name]
       HAVING count(*) > 0)
    WHEN _wanted.partition_count < _current.partition_count THEN
      format('partitions cannot be decreased from %s to %s', _current.partition_count, _wanted.partition_count)
    WHEN _wanted.replication_factor <> _current.replication_factor THEN 'replication_factor cannot be changed after creation'
    WHEN _wanted.idempotent <> _current.idempotent THEN 'idempotent cannot be changed after creation'
    WHEN _wanted.event_sourcing <> _current.event_sourcing THEN 'event_sourcing cannot be changed after creation'
    WHEN _wanted.aggregate_replay <> _current.aggregate_replay THEN 'aggregate_replay cannot be changed after creation'
    WHEN _current.aggregate_replay AND _wanted.partition_count <> _current.partition_count THEN
      'partitions of an aggregate_replay topic cannot be changed'
    WHEN _current.aggregate_replay AND (_wanted.partitioner = 'murmur2') <> (_current.partitioner = 'murmur2') THEN
      'the partitioner of an aggregate_replay topic cannot be changed to or from murmur2'
  END;
  IF _reason IS NOT NULL THEN
    PERFORM raise_error('topic_rejected', jsonb_build_object('topic', _wanted.name, 'reason', _reason));
  ELSIF _wanted.is_packed <> _current.is_packed THEN
    PERFORM reject_topic_setting(_format, '%s of topic "%s" cannot be changed after creation', _format, _wanted.name);
  ELSIF _wanted.cleanup_policy <> 'delete' AND (_wanted.event_sourcing OR _wanted.is_packed) THEN
    PERFORM reject_topic_setting('cleanup_policy', 'cleanup_policy of %s must be delete', CASE
      WHEN _wanted.is_packed THEN format('a topic with %s=packed', _format) ELSE 'an event_sourcing topic' END);
  ELSIF _wanted.cleanup_policy LIKE '%compact' AND _wanted.partitioner = 'round_robin'
        AND (_current.cleanup_policy LIKE '%compact' AND _current.partitioner = 'round_robin') IS NOT TRUE THEN
    PERFORM reject_topic_setting(
      'partitioner', 'compacted topic "%s" cannot have the partitioner round_robin, because a tombstone must reach the partition of its key',
      _wanted.name);
  ELSIF _wanted.aggregate_replay AND NOT (_wanted.event_sourcing AND _wanted.idempotent) THEN
    PERFORM raise_error('topic_rejected', jsonb_build_object(
      'topic', _wanted.name, 'reason', 'aggregate_replay requires event_sourcing and idempotent'));
  ELSIF (_configs ->> 'min.compaction.lag.ms')::bigint > (_configs ->> 'max.compaction.lag.ms')::bigint THEN
    PERFORM reject_topic_setting(
      'min.compaction.lag.ms', 'min.compaction.lag.ms (%s) must not be greater than max.compaction.lag.ms (%s)',
      _configs ->> 'min.compaction.lag.ms', _configs ->> 'max.compaction.lag.ms');
  ELSIF octet_length(_configs::text) > greatest(octet_length(_current.configs::text), 65536)
        OR EXISTS (SELECT FROM jsonb_object_keys(_configs) k WHERE octet_length(k) NOT BETWEEN 1 AND 249) THEN
    PERFORM reject_topic_setting('configs', 'configs must have names of 1 to 249 bytes and a total size of at most 64 KiB');
  END IF;

  PERFORM check_tiering(_current, _wanted);

  -- check_declared_queue() rejects only queues that subscribe later.
  IF declared_queues(_configs) IS DISTINCT FROM declared_queues(_current.configs) THEN
    PERFORM reject_topic_setting(
              'pgcursus.declared.queues', 'queue "%s" uses topic "%s": add it to pgcursus.declared.queues, or delete it',
              min(g.name), _wanted.name)
       FROM group_definitions g
      WHERE g.registered AND g.selector = 'queue' AND g.name <> ALL (declared_queues(_configs))
        AND (g.topics @> ARRAY[_wanted.name]
             OR EXISTS (SELECT FROM group_members m WHERE m.group_id = g.group_id AND _wanted.name = ANY (m.topics)))
     HAVING count(*) > 0;
  END IF;

  -- Share consumers can name a topic that does not exist yet. ensure_queue() rejects them if the topic comes first.
  IF _is_new AND _wanted.is_packed THEN
    _reason := coalesce(
      CASE WHEN _wanted.event_sourcing THEN 'it holds event streams' END,
      (SELECT format('share group "%s" subscribes to it', min(g.name))
         FROM group_definitions g
         JOIN group_members m USING (group_id)
        WHERE g.selector = 'queue' AND _wanted.name = ANY (m.topics)
       HAVING count(*) > 0));
    IF _reason IS NOT NULL THEN
      PERFORM reject_topic_setting(_format, 'topic "%s" cannot have %s=packed, because %s', _wanted.name, _format, _reason);
    END IF;
  END IF;
END
$$;

-- check_topic_limits: rejects a new topic or new partitions that would exceed the broker's limits.
--
-- Arguments: _topic; _new_topic  whether the topic is being created;
--            _partitions  its new partition count; _added  how many of those partitions are new;
--            _max_topics, _max_partitions_per_topic, _max_partitions  the broker's limits.
-- Returns:   nothing.
-- Errors:    PC001 topic_rejected {topic, limit, reason}.
-- Tables:    topic_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.check_topic_limits(
  _topic text, _new_topic boolean, _partitions int, _added int,
  _max_topics bigint, _max_partitions_per_topic bigint, _max_partitions bigint)
RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  -- A partition's lock key has 16 bits for its number.
  _per_topic  bigint := least(_max_partitions_per_topic, 65536);
  _topics     bigint;
  _partitions_total bigint;
  _limit      text;
  _reason     text;
BEGIN
  SELECT count(*), coalesce(sum(t.partition_count), 0)
    INTO _topics, _partitions_total
    FROM topic_definitions t;

  IF _partitions > _per_topic THEN
    _limit := 'max_partitions_per_topic';
    _reason := format('%s partitions exceed max_partitions_per_topic %s', _partitions, _per_topic);
  ELSIF _partitions_total + _added > _max_partitions THEN
    _limit := 'max_partitions';
    _reason := format('%s more partitions exceed max_partitions %s (in use: %s)', _added,
                      _max_partitions, _partitions_total);
  ELSIF _new_topic AND _topics >= _max_topics THEN
    _limit := 'max_topics';
    _reason := format('one more topic exceeds max_topics %s', _max_topics);
  END IF;
  IF _reason IS NOT NULL THEN
    PERFORM raise_error('topic_rejected', jsonb_build_object('topic', _topic, 'limit', _limit, 'reason', _reason));
  END IF;
END
$$;

-- check_keys_stay: rejects new partitions or another partitioner for a compacted topic that has records.
--
-- Arguments: as check_topic_definition().
-- Errors:    PC001 needs_force {topic, reason, hint}. The hint is for the protocols that cannot force a change.
-- Tables:    as has_records() and mirrors_of_topic().
--
-- Compaction works within a partition. Once a key has moved, neither a newer value nor a tombstone removes its old value.
--
-- The check guards against an oversight, and takes no lock: publish() must never wait, and Kafka's producers choose partitions
-- from metadata that they keep for minutes. It therefore misses the first records of an empty topic while they are uncommitted.
-- Nor does it remember a change that was made while compaction was off, when a key may be in any partition anyway.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_keys_stay(
  _current pgcursus_internal.topic_definitions, _wanted pgcursus_internal.topic_definitions)
RETURNS void
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _change CONSTANT text := CASE WHEN _wanted.partition_count <> _current.partition_count THEN 'adding partitions'
                                WHEN _wanted.partitioner <> _current.partitioner THEN 'changing the partitioner' END;
  _tables text;
BEGIN
  IF _change IS NULL OR (_current.cleanup_policy NOT LIKE '%compact' AND _wanted.cleanup_policy NOT LIKE '%compact') THEN
    RETURN;
  ELSIF NOT has_records(_current.log_id) THEN
    RETURN;
  END IF;
  _tables := nullif(left(array_to_string(mirrors_of_topic(_current.name), ', '), 200), '');
  PERFORM raise_error('needs_force', jsonb_build_object(
    'topic', _current.name,
    'reason', format('%s can move the keys of this compacted topic to other partitions, and compaction would never remove '
                     'their old values%s', _change, ', including the deleted rows of table ' || _tables),
    'hint', 'use pgcursus topic alter --force, or pgcursus.alter_topic(..., force => true) in SQL, to do it anyway'));
END
$$;

-- check_tiering (private): checks a topic's configs for tiered storage, by Kafka's rules (KIP-405, KIP-950, KIP-1241).
--
-- Arguments: as check_topic_definition().
-- Errors:    as reject_topic_setting().
-- Tables:    remote_store (read), and as live_remote_storage_urls().
CREATE OR REPLACE FUNCTION pgcursus_internal.check_tiering(
  _current pgcursus_internal.topic_definitions, _wanted pgcursus_internal.topic_definitions)
RETURNS void
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _enable  CONSTANT text := 'remote.storage.enable';
  _configs CONSTANT jsonb := _wanted.configs;
  _urls    text[];
  _reason  text;
  _unit    text;
  _total   numeric;
  _local   bigint;
BEGIN
  IF (_configs ->> _enable)::boolean IS NOT TRUE THEN
    IF _current.is_tiered AND (_configs ->> 'remote.log.delete.on.disable')::boolean IS NOT TRUE THEN
      PERFORM reject_topic_setting(
        _enable, 'disabling %s deletes the remote records of topic "%s": set remote.log.delete.on.disable=true to confirm, '
        'or remote.log.copy.disable=true instead to keep them', _enable, _wanted.name);
    END IF;
    RETURN;
  END IF;

  IF _wanted.cleanup_policy LIKE '%compact' THEN
    _reason := 'it is compacted';
  ELSIF _wanted.event_sourcing THEN
    _reason := 'it holds event streams';
  ELSIF _current.dead_letters_of IS NOT NULL THEN
    _reason := 'it is a dead-letter topic';
  ELSIF _current.is_tiered IS NOT TRUE THEN
    _urls := coalesce(nullif(live_remote_storage_urls(), '{}'), ARRAY[(SELECT s.url FROM remote_store s)]);
    _reason := CASE WHEN cardinality(_urls) > 1 THEN 'the brokers differ in their remote_storage_url'
                    WHEN _urls[1] IS NULL THEN 'the brokers have no remote_storage_url' END;
  END IF;
  IF _reason IS NOT NULL THEN
    PERFORM reject_topic_setting(_enable, 'topic "%s" cannot have %s=true, because %s', _wanted.name, _enable, _reason);
  END IF;

  FOREACH _unit IN ARRAY ARRAY['ms', 'bytes'] LOOP
    _total := (_configs ->> ('retention.' || _unit))::numeric;
    _local := nullif((_configs ->> ('local.retention.' || _unit))::bigint, -2);
    IF _total >= 0 AND (_local = -1 OR _local > _total) THEN
      PERFORM reject_topic_setting('local.retention.' || _unit, 'local.retention.%1$s (%2$s) must not exceed retention.%1$s (%3$s)',
                                   _unit, _local::text, _total::text);
    ELSIF (_configs ->> 'remote.log.copy.disable')::boolean AND _local IS NOT NULL AND _local IS DISTINCT FROM _total THEN
      PERFORM reject_topic_setting(
        'local.retention.' || _unit, 'local.retention.%1$s (%2$s) must be -2 or equal retention.%1$s if remote.log.copy.disable=true',
        _unit, _local::text);
    ELSIF (_configs ->> ('remote.copy.lag.' || _unit))::bigint > nullif(coalesce(_local, _total), -1) THEN
      PERFORM reject_topic_setting(
        'remote.copy.lag.' || _unit, 'remote.copy.lag.%1$s (%2$s) must not exceed the local retention (%3$s)',
        _unit, _configs ->> ('remote.copy.lag.' || _unit), coalesce(_local, _total)::text);
    END IF;
  END LOOP;
END
$$;

-- has_records (private): tests whether a log has records. Those in the outbox and delayed ones count, because their partition is chosen.
--
-- Tables:    partition_states, outbox_records, delayed_records (read), and as partition_end().
--
-- The relay moves records between these tables, so all are read in one snapshot. `partition >= 0` selects their indexes.
CREATE OR REPLACE FUNCTION pgcursus_internal.has_records(_log_id bigint)
RETURNS boolean
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  PERFORM FROM batch_storage_guard;
  RETURN EXISTS (SELECT FROM partition_states p WHERE p.log_id = _log_id AND partition_end(p.log_id, p.partition) > p.log_start_offset)
      OR EXISTS (SELECT FROM outbox_records o WHERE o.log_id = _log_id)
      OR EXISTS (SELECT FROM delayed_records d WHERE d.log_id = _log_id AND d.partition >= 0);
END
$$;
