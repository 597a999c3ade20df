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
    cleanup_policy, partitioner, auth_policy, read_acl, write_acl, configs, created_by)
  VALUES (
    _wanted.name, nextval('log_ids'), _wanted.partition_count, _wanted.replication_factor, _wanted.idempotent,
    _wanted.event_sourcing, _wanted.aggregate_replay, _wanted.is_packed, _wanted.cleanup_policy, _wanted.partitioner,
    _wanted.auth_policy, _wanted.read_acl, _wanted.write_acl, _wanted.configs,
    charge_principal('max_topics', format('topic "%s"', _wanted.name)))
      ON CONFLICT DO NOTHING
  RETURNING t.* INTO _stored;
  INSERT INTO partition_states (log_id, partition) SELECT _stored.log_id, generate_series(0, _stored.partition_count - 1);
  RETURN _stored;
END
$$;
