-- show_topic: describes a topic for the console; no row if it does not exist.
--
-- Returns:   partition_details  a JSON array of partitions;
--            groups             a JSON array of consumer groups, highest lag first;
--            local_bytes, remote_bytes  as bytes and remote_bytes of topic_size_stats(); NULL unless the topic is tiered.
-- Tables:    topic_definitions, cleaner_states, and as the views partitions and group_lag (read).
--
-- `pgcursus topic list --long` calls it for every topic, and planning the query costs more than running it.
CREATE OR REPLACE FUNCTION pgcursus_internal.show_topic(_topic text)
RETURNS TABLE (
  topic text, partitions int, replication_factor int, idempotent boolean, event_sourcing boolean,
  aggregate_replay boolean, min_in_sync_replicas int, cleanup_policy text, retention_ms bigint, retention_bytes bigint,
  partitioner text, auth_policy text, read_acl json, write_acl json, revision bigint, created_at timestamptz,
  partition_details json, groups json, tiered boolean, local_bytes bigint, remote_bytes bigint)
LANGUAGE plpgsql STABLE SECURITY DEFINER ROWS 1
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  RETURN QUERY
  SELECT t.name, t.partition_count, t.replication_factor, t.idempotent, t.event_sourcing, t.aggregate_replay,
         t.min_in_sync_replicas, t.cleanup_policy, t.retention_ms, t.retention_bytes,
         t.partitioner, t.auth_policy, to_json(t.read_acl), to_json(t.write_acl), t.revision, t.created_at,
         (SELECT json_agg(json_build_object(
                   'partition', p.partition, 'earliest_offset', p.earliest_offset, 'end_offset', p.end_offset,
                   'stable_offset', p.stable_offset, 'last_appended_at', p.last_appended_at,
                   'local_start_offset', p.local_start_offset, 'remote_bytes', p.remote_bytes) ORDER BY p.partition)
            FROM every_partition p
           WHERE p.topic = t.name),
         (SELECT coalesce(json_agg(json_build_object(
                   'group', g."group", 'lag', g.lag, 'members', g.members, 'committed_at', g.committed_at)
                   ORDER BY g.lag DESC, g."group"), '[]')
            FROM (SELECT l."group", sum(l.lag) AS lag,
                         (SELECT d.members FROM every_group d WHERE d."group" = l."group") AS members,
                         max(l.committed_at) AS committed_at
                    FROM every_group_lag l
                   WHERE l.topic = t.name
                     AND l."group" = ANY (ARRAY(SELECT d.name FROM group_definitions d WHERE t.name = ANY (d.topics)))
                   GROUP BY l."group") g),
         t.is_tiered, s.local_bytes, s.remote_bytes
    FROM topic_definitions t
   CROSS JOIN LATERAL (
      SELECT sum(p.local_bytes)::bigint AS local_bytes, sum(p.remote_bytes)::bigint AS remote_bytes
        FROM current_log_ends p
       WHERE t.is_tiered AND p.log_id = t.log_id) s
   WHERE t.name = _topic;
END
$$;
