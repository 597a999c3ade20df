-- check_topic_definition: validates the definition that a CREATE request would produce.
--
-- Arguments: _current  the existing definition, or NULL; _wanted  the new one;
--            _given_minimum  the request's min_in_sync_replicas, or NULL.
-- Returns:   nothing.
-- Errors:    PC001, in this order: invalid_min_in_sync_replicas, topic_rejected (from check_no_leftovers(), fewer
--            partitions, a changed immutable field, a new key mapping with aggregate_replay), invalid_topic_policy
--            (negative retention, compaction of an event-sourced or packed topic), topic_rejected
--            (aggregate_replay without event_sourcing and idempotent).
-- Tables:    as check_no_leftovers().
CREATE OR REPLACE FUNCTION pgcursus_internal.check_topic_definition(
  _current pgcursus_internal.topic_definitions, _wanted pgcursus_internal.topic_definitions, _given_minimum bigint)
RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _changed text;
  _reason  text;
  _replicas int;
BEGIN
  _replicas := _wanted.replication_factor;
  IF _given_minimum > _replicas THEN
    PERFORM raise_error('invalid_min_in_sync_replicas', jsonb_build_object(
      'value', _given_minimum, 'replication_factor', _replicas));
  END IF;
  IF _current.topic_id IS NULL THEN
    PERFORM check_no_leftovers(_wanted.name);
  END IF;

  _changed := CASE
    WHEN _wanted.replication_factor <> _current.replication_factor THEN 'replication_factor'
    WHEN _wanted.idempotent <> _current.idempotent THEN 'idempotent'
    WHEN _wanted.event_sourcing <> _current.event_sourcing THEN 'event_sourcing'
    WHEN _wanted.aggregate_replay <> _current.aggregate_replay THEN 'aggregate_replay'
  END;
  _reason := CASE
    WHEN _wanted.partition_count < _current.partition_count THEN
      format('partitions cannot be decreased from %s to %s', _current.partition_count,
             _wanted.partition_count)
    WHEN _changed IS NOT NULL THEN
      format('%s cannot be changed after creation', _changed)
    WHEN _current.aggregate_replay AND _wanted.partition_count <> _current.partition_count THEN
      'partitions of an aggregate_replay topic cannot be changed'
    WHEN _current.aggregate_replay AND (_wanted.partitioner = 'murmur2') <> (_current.partitioner = 'murmur2') THEN
      'the partitioner of an aggregate_replay topic cannot be changed to or from murmur2'
  END;
  IF _reason IS NOT NULL THEN
    PERFORM raise_error('topic_rejected',
                   jsonb_build_object('topic', _wanted.name, 'reason', _reason));
  END IF;

  -- Other protocols can set retention_bytes to -1, so an unchanged negative value is allowed.
  IF _wanted.retention_hours < 0
     OR (_wanted.retention_bytes < 0 AND _wanted.retention_bytes IS DISTINCT FROM _current.retention_bytes) THEN
    PERFORM raise_error('invalid_topic_policy', jsonb_build_object('reason', format(
      '%s must not be negative',
      CASE WHEN _wanted.retention_hours < 0 THEN 'retention_hours' ELSE 'retention_bytes' END)));
  END IF;
  IF _wanted.event_sourcing AND _wanted.cleanup_policy <> 'delete' THEN
    PERFORM raise_error('invalid_topic_policy', jsonb_build_object(
      'field', 'cleanup_policy', 'reason', 'an event_sourcing topic cannot be compacted'));
  END IF;
  IF _current.is_packed AND _wanted.cleanup_policy <> 'delete' THEN
    PERFORM raise_error('invalid_topic_policy', jsonb_build_object(
      'field', 'cleanup_policy', 'reason', 'a topic with pgcursus.storage.format=packed cannot be compacted'));
  END IF;
  IF _wanted.aggregate_replay AND NOT (_wanted.event_sourcing AND _wanted.idempotent) THEN
    PERFORM raise_error('topic_rejected', jsonb_build_object(
      'topic', _wanted.name,
      'reason', 'aggregate_replay requires event_sourcing and idempotent'));
  END IF;
END
$$;
