-- describe_topic: a topic's definition and the bounds of its partitions, in one snapshot.
--
-- Arguments: _topic      the topic's name;
--            _partition  only this partition; NULL: all.
-- Returns:   one row per partition, in order; one row with NULL partition columns if _partition does not exist; no row
--            for an unknown topic.
-- Errors:    none.
-- Tables:    topic_definitions, partition_states, record_batches (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.describe_topic(_topic text, _partition int DEFAULT NULL)
RETURNS TABLE (
  topic text, log_id bigint, partition_count int, replication_factor int, idempotent boolean,
  event_sourcing boolean, aggregate_replay boolean, min_in_sync_replicas int, cleanup_policy text,
  retention_hours bigint, retention_bytes bigint, partitioner text, auth_policy text,
  read_acl text, write_acl text, revision bigint, lifecycle_epoch bigint,
  partition int, leader_epoch bigint, earliest_offset bigint, end_offset bigint, preferred_broker text,
  high_watermark bigint)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT t.*, p.partition, (SELECT log_epoch()) + p.leader_epoch, p.log_start_offset, e.end_offset, p.preferred_broker,
         e.high_watermark
    FROM topic_definition(describe_topic._topic) t
    LEFT JOIN partition_states p
      ON p.log_id = t.log_id
     AND (describe_topic._partition IS NULL OR p.partition = describe_topic._partition)
    LEFT JOIN LATERAL partition_tail(p.log_id, p.partition) e ON true
   ORDER BY p.partition
$$;
