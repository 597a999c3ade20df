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
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.create_topic_as(
    pgcursus_internal.caller_ticket(), topic, partitions, settings, if_not_exists);
END
$$;
