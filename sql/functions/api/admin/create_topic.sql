-- create_topic: creates a topic.
--
-- Arguments: topic;
--            partitions;
--            settings  an object with any of cleanup_policy ('delete', 'compact' or 'delete,compact'), retention_ms,
--              retention_bytes (per partition), min_in_sync_replicas, segment_ms, segment_bytes, segment_jitter_ms,
--              min_compaction_lag_ms, max_compaction_lag_ms, min_cleanable_dirty_ratio and delete_retention_ms, which
--              act as the Kafka topic configs of the same names, and auth_policy, read_acl and write_acl;
--            if_not_exists  do nothing if the topic exists.
-- Returns:   true if the topic was created.
-- Example:   SELECT pgcursus.create_topic('orders', 4, '{"retention_ms": 604800000}');
-- Errors:    duplicate_object if the topic exists; invalid_parameter_value for an invalid name or setting;
--            serialization_failure above READ COMMITTED if it is created concurrently.
-- Tables:    topic_definitions (read), and as save_topic().
--
-- Administrators can grant it to other roles, such as one that runs application migrations. Brokers see the topic
-- when the caller commits. The brokers' limits on topics and partitions do not apply.
CREATE OR REPLACE FUNCTION pgcursus.create_topic(
  topic text, partitions int DEFAULT 1, settings jsonb DEFAULT '{}', if_not_exists boolean DEFAULT false)
RETURNS boolean
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _max_count CONSTANT bigint := 2147483647::bigint;
  _detail    text;
BEGIN
  PERFORM force_synchronous_commit();
  IF if_not_exists AND EXISTS (SELECT FROM topic_definitions t WHERE t.name = create_topic.topic) THEN
    RETURN false;
  END IF;
  PERFORM save_topic(topic, true, settings || jsonb_build_object('partitions', partitions), 3, 'delete', _max_count, _max_count, _max_count);
  RETURN true;
EXCEPTION WHEN SQLSTATE 'PC001' THEN
  GET STACKED DIAGNOSTICS _detail = PG_EXCEPTION_DETAIL;
  IF SQLERRM = 'topic_exists' THEN
    IF if_not_exists THEN
      RETURN false;
    END IF;
    RAISE EXCEPTION USING ERRCODE = 'duplicate_object', MESSAGE = format('topic "%s" already exists', topic);
  END IF;
  RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
    MESSAGE = format('cannot create topic "%s": %s', topic, coalesce(_detail::json ->> 'reason', SQLERRM));
END
$$;
