-- list_topics: all topics, with the columns that a broker needs to authorize and list them.
--
-- Arguments: none.
-- Returns:   one row per topic, in bytewise order of names. The last five columns are the results of the functions with
--            those names.
-- Errors:    none.
-- Tables:    topic_definitions, partition_states, partition_replicas (read).
--
-- A function call costs several times as much as the rest of a row, so only topics with uncommon properties need one.
CREATE OR REPLACE FUNCTION pgcursus_internal.list_topics()
RETURNS TABLE (
  topic text, auth_policy text, read_acl text, log_id bigint, partition_count int,
  revision bigint, write_acl text, replication_factor int,
  leader_epochs int[], preferred_leaders text[], replica_assignments int[], salted_log_id bigint, source_policy text[])
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT t.name, t.auth_policy, array_to_string(t.read_acl, ','), t.log_id, t.partition_count,
         t.revision, array_to_string(t.write_acl, ','), t.replication_factor,
         coalesce(e.leader_epochs, array_fill((SELECT log_epoch()), ARRAY[t.partition_count])), e.preferred_leaders,
         CASE WHEN t.topic_id IN (SELECT r.topic_id FROM partition_replicas r) THEN replica_assignments(t.log_id) END,
         t.log_id | coalesce(t.log_salt::bigint << 32, 0),
         CASE WHEN is_dead_letter_topic(t.name) THEN source_policy(t.name) END
    FROM topic_definitions t
    LEFT JOIN (SELECT p.log_id, array_agg(((SELECT log_epoch()) + p.leader_epoch)::int ORDER BY p.partition) AS leader_epochs,
                      CASE WHEN count(p.preferred_broker) > 0
                           THEN array_agg(coalesce(p.preferred_broker, '') ORDER BY p.partition) END AS preferred_leaders
                 FROM partition_states p
                WHERE p.log_id IN (SELECT s.log_id FROM partition_states s WHERE s.leader_epoch > 0 OR s.preferred_broker IS NOT NULL)
                GROUP BY p.log_id) e USING (log_id)
   ORDER BY t.name
$$;
