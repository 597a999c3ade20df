-- create_topic_with_configs: creates a topic from Kafka-style configs, and fails if it exists.
--
-- Arguments: _topic, _partitions; _replication_factor  NULL: the broker's default;
--            _columns, _configs  as in set_topic_configs(); _validate_only  check the request but change nothing;
--            _assignments  as in assign_replicas(), or NULL;
--            the remaining arguments are as in upsert_topic().
-- Returns:   as topic_definition().
-- Errors:    PC001 topic_exists {topic}, and as upsert_topic() and init_topic_configs().
-- Tables:    as upsert_topic().
CREATE OR REPLACE FUNCTION pgcursus_internal.create_topic_with_configs(
  _topic text, _partitions int, _replication_factor int, _columns jsonb, _configs jsonb, _validate_only boolean,
  _default_replication_factor int, _default_cleanup_policy text, _max_topics bigint,
  _max_partitions_per_topic bigint, _max_partitions bigint, _assignments jsonb DEFAULT NULL)
RETURNS TABLE (
  topic text, log_id bigint, partition_count int, replication_factor int, idempotent boolean,
  event_sourcing boolean, aggregate_replay boolean, min_in_sync_replicas int, cleanup_policy text,
  retention_hours bigint, retention_bytes bigint, partitioner text, auth_policy text,
  read_acl text, write_acl text, revision bigint, lifecycle_epoch bigint)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER ROWS 1
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  PERFORM pg_advisory_xact_lock(partition_lock_key(0, 0));  -- as upsert_topic()
  IF EXISTS (SELECT FROM topic_definitions t WHERE t.name = _topic) THEN
    PERFORM raise_error('topic_exists', jsonb_build_object('topic', _topic));
  END IF;
  BEGIN
    PERFORM FROM upsert_topic(_topic, _partitions, _replication_factor, NULL, NULL, NULL, NULL, NULL, NULL, NULL, 'murmur2',
                              NULL, NULL, NULL, _default_replication_factor, _default_cleanup_policy, _max_topics,
                              _max_partitions_per_topic, _max_partitions);
    PERFORM init_topic_configs(_topic, _columns, _configs, _default_cleanup_policy);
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
