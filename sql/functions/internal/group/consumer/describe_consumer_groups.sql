-- describe_consumer_groups: describes groups for ConsumerGroupDescribe. Unknown groups are omitted.
--
-- Returns:   one row per member, sorted; one row without member_id for an empty group or one of another type. The current
--            and the target assignment are parallel arrays, sorted by log ID and partition. They omit deleted topics.
--            The current assignment includes the partitions that the member has yet to revoke.
-- Tables:    group_definitions, group_members, group_assignments, assignable_topics (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.describe_consumer_groups(_groups text[])
RETURNS TABLE (
  name text, is_consumer_group boolean, state text, group_epoch bigint, assignment_epoch bigint, assignor text,
  member_id text, instance_id text, rack_id text, member_epoch bigint, client_id text, client_host text,
  is_classic boolean, topics text[], regex text, log_ids bigint[], partitions int[], log_names text[],
  target_log_ids bigint[], target_partitions int[], target_log_names text[])
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  WITH named AS MATERIALIZED (
    SELECT g.*, group_state(g) AS state FROM group_definitions g WHERE g.registered AND g.name = ANY (_groups)
  )
  SELECT g.name, g.group_type IS NOT DISTINCT FROM 'consumer', g.state, g.generation, g.assignment_epoch,
         coalesce(g.protocol, 'uniform'), m.member_id, m.instance_id, m.rack_id, m.member_epoch, m.client_id,
         m.client_host, m.protocols IS NOT NULL, m.topics, m.topic_regex, p.*
    FROM named g
    LEFT JOIN group_members m ON m.group_id = g.group_id AND g.group_type = 'consumer'
   CROSS JOIN LATERAL (
     SELECT array_agg(r.source_id) FILTER (WHERE r.is_assigned), array_agg(r.partition) FILTER (WHERE r.is_assigned),
            array_agg(r.name) FILTER (WHERE r.is_assigned), array_agg(r.source_id) FILTER (WHERE r.is_target),
            array_agg(r.partition) FILTER (WHERE r.is_target), array_agg(r.name) FILTER (WHERE r.is_target)
       FROM (SELECT a.source_id, a.partition, t.name, a.owner = m.member_id AS is_assigned,
                    a.target = m.member_id AS is_target
               FROM group_assignments a
               JOIN assignable_topics t ON t.log_id = a.source_id
              WHERE a.group_id = m.group_id AND (a.owner = m.member_id OR a.target = m.member_id)
              ORDER BY a.source_id, a.partition) r) p
   ORDER BY g.name, m.member_id
$$;
