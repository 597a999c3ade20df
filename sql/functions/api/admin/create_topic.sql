-- create_topic: creates a topic.
--
-- Arguments: topic;
--            partitions  NULL: the brokers' default_partitions, which is 1 unless it is configured;
--            settings  an object of Kafka topic configs, such as retention.ms and cleanup.policy, as strings, numbers
--              or booleans. It may also contain partitioner ('murmur2', the default, 'hash_key' or 'round_robin'),
--              auth_policy ('open', the default, 'deny_write', 'deny_read' or 'acl') and the arrays read_acl and
--              write_acl. replication_factor, idempotent, event_sourcing and aggregate_replay, as in the view topics,
--              cannot be changed later;
--            if_not_exists  do nothing if the topic exists, even if its settings differ.
-- Returns:   true if the topic was created.
-- Example:   SELECT pgcursus.create_topic('orders', 4, '{"retention.ms": 604800000}');
-- Errors:    duplicate_object if the topic exists; invalid_parameter_value for an invalid name or setting;
--            serialization_failure above READ COMMITTED if it is created concurrently.
-- Tables:    topic_definitions (read), and as save_topic().
--
-- Administrators can grant it to other roles, such as one that runs application migrations. Brokers see the topic
-- when the caller commits; until then, other sessions wait to create topics. The brokers' limits on topics and
-- partitions do not apply.
CREATE OR REPLACE FUNCTION pgcursus.create_topic(
  topic text, partitions int DEFAULT NULL, settings jsonb DEFAULT '{}', if_not_exists boolean DEFAULT false)
RETURNS boolean
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _detail text;
BEGIN
  PERFORM force_synchronous_commit();
  IF if_not_exists AND EXISTS (SELECT FROM topic_definitions t WHERE t.name = create_topic.topic) THEN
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
