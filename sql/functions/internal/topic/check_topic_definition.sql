-- check_topic_definition: checks that the settings of a topic fit each other, and what exists.
--
-- Arguments: _current  the existing definition, or NULL; _wanted  the new one, without its generated columns.
-- Errors:    PC001, in this order: invalid_min_in_sync_replicas {value, replication_factor}, topic_rejected {topic, reason},
--            and as reject_topic_setting().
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
  -- Kafka accepts a minimum above the replication factor; see required_replicas().
  IF (_configs ->> 'pgcursus.min.insync.strict')::boolean
     AND (_configs ->> 'min.insync.replicas')::int > _wanted.replication_factor THEN
    PERFORM raise_error('invalid_min_in_sync_replicas', jsonb_build_object(
      'value', (_configs ->> 'min.insync.replicas')::int, 'replication_factor', _wanted.replication_factor));
  END IF;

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
      CASE WHEN _wanted.event_sourcing THEN 'it holds event streams'
           WHEN dead_letter_topic_name(_wanted.name, '') IS NULL THEN 'it is a dead-letter topic' END,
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
