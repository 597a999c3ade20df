-- store_topic: stores a valid definition of a topic that differs from the current one, and notifies the brokers.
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

  IF _stored.min_in_sync_replicas IS DISTINCT FROM _current.min_in_sync_replicas THEN
    PERFORM warn_of_unmet_minimum(_stored);
  END IF;
  PERFORM audit(CASE WHEN _current.topic_id IS NULL THEN 'create_topic'
                     WHEN _fields ? 'partition_count' THEN 'add_partitions'
                     WHEN _fields - 'cleanup_policy' = '{}' THEN 'alter_topic_configs'
                     ELSE 'alter_topic' END,
                'topic', _stored.name, changed_fields(coalesce(_current.configs, '{}'), _stored.configs) || _fields);
  PERFORM notify_brokers('control', 'topic ' || _stored.name);
  PERFORM notify_brokers('control', 'topic ' || t.name)  -- their definitions include source_policy()
     FROM topic_definitions t
    WHERE t.name IN (dead_letter_topic_name(_stored.name, '.dlq'), dead_letter_topic_name(_stored.name, '.DLQ'));
END
$$;
