-- topic_definition: a topic's definition, by name.
--
-- Arguments: _topic  the topic's name.
-- Returns:   one row, or none when there is no such topic (`__consumer_offsets` never is one).
-- Errors:    none.
-- Tables:    topic_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.topic_definition(_topic text)
RETURNS SETOF pgcursus_internal.topic_description
LANGUAGE sql STABLE SECURITY DEFINER ROWS 1
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT t.name, t.log_id, t.partition_count, t.replication_factor, t.idempotent,
         t.event_sourcing, t.aggregate_replay, t.min_in_sync_replicas, t.cleanup_policy,
         ceil(greatest((t.configs ->> 'retention.ms')::numeric, 0) / 3600000)::bigint,
         coalesce(t.retention_bytes, 0), t.partitioner, t.auth_policy,
         array_to_string(t.read_acl, ','), array_to_string(t.write_acl, ','),
         t.revision, t.lifecycle_epoch
    FROM topic_definitions t
   WHERE t.name = topic_definition._topic
$$;
