-- create_topic: makes a topic.
--
-- Arguments: topic;
--            partitions;
--            settings  an object with some of: cleanup_policy ('delete', 'compact' or 'delete,compact'), retention_ms,
--              retention_bytes (of a partition), min_in_sync_replicas, segment_ms, segment_bytes, segment_jitter_ms,
--              min_compaction_lag_ms, max_compaction_lag_ms, min_cleanable_dirty_ratio, delete_retention_ms, which act
--              as the Kafka topic configs of the same names; auth_policy, read_acl, write_acl;
--            if_not_exists  leave one that exists as it is.
-- Returns:   whether it is new.
-- Example:   SELECT pgcursus.create_topic('orders', 4, '{"retention_ms": 604800000}');
-- Errors:    duplicate_object for a topic that exists; invalid_parameter_value for what it cannot have;
--            serialization_failure above READ COMMITTED, when somebody else makes it just now.
-- Tables:    topic_definitions (read), and as save_topic().
--
-- For administrators, and those whom they grant it: migrations of an application may so bring its topics along. Nodes learn
-- of it when the caller commits. What they limit by their settings an administrator of the database decides himself.
CREATE OR REPLACE FUNCTION pgcursus.create_topic(
  topic text, partitions int DEFAULT 1, settings jsonb DEFAULT '{}', if_not_exists boolean DEFAULT false)
RETURNS boolean
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _most   CONSTANT bigint := 2147483647::bigint;
  _detail text;
BEGIN
  PERFORM force_synchronous_commit();
  IF if_not_exists AND EXISTS (SELECT FROM topic_definitions t WHERE t.name = create_topic.topic) THEN
    RETURN false;
  END IF;
  PERFORM set_config('pgcursus.knows_refusals', 'on', true);  -- as refusal_for_session() wants it
  PERFORM save_topic(topic, true, settings || jsonb_build_object('partitions', partitions), 3, 'delete', _most, _most, _most);
  RETURN true;
EXCEPTION WHEN SQLSTATE 'PC001' THEN
  GET STACKED DIAGNOSTICS _detail = PG_EXCEPTION_DETAIL;
  IF SQLERRM = 'topic_exists' THEN
    IF if_not_exists THEN
      RETURN false;
    END IF;
    RAISE EXCEPTION USING ERRCODE = 'duplicate_object', MESSAGE = format('topic %L exists', topic);
  END IF;
  RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
    MESSAGE = format('topic %L cannot be made: %s', topic, coalesce(_detail::json ->> 'reason', SQLERRM));
END
$$;
