-- describe_groups_with_members: describes groups of all types with their members, for DescribeGroups and ListGroups.
--
-- Arguments: _groups  NULL: all groups, without members.
-- Returns:   one row per member, in order, or one row without member_id for an empty group. member_format names the
--            encoding of metadata and assignment. If it is NULL, the broker assigns partitions, and topics and
--            partitions hold the assignment.
-- Tables:    group_definitions, group_members, group_assignments, topic_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.describe_groups_with_members(_groups text[])
RETURNS TABLE (
  name text, state text, protocol_type text, protocol text, member_format text, member_id text, instance_id text,
  client_id text, client_host text, metadata bytea, assignment bytea, topics text[], partitions int[],
  group_type text, subscription text[])
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT g.name, group_state(g),
         CASE g.selector WHEN 'members' THEN g.protocol_type WHEN 'queue' THEN 'share' ELSE 'consumer' END,
         CASE g.selector WHEN 'members' THEN g.protocol WHEN 'queue' THEN 'uniform' ELSE 'range' END,
         g.member_format, m.member_id, m.instance_id, m.client_id, m.client_host,
         m.protocol_metadata[array_position(m.protocols, g.protocol)], m.assignment, held.topics, held.partitions,
         g.group_type, CASE g.group_type WHEN 'streams' THEN g.subscribed_topics ELSE m.topics || m.regex_topics END
    FROM group_definitions g
    LEFT JOIN LATERAL (SELECT l.* FROM live_members(g.group_id) l WHERE _groups IS NOT NULL) m ON true
    LEFT JOIN LATERAL (
      SELECT array_agg(p.topic ORDER BY p.topic, p.partition) AS topics,
             array_agg(p.partition ORDER BY p.topic, p.partition) AS partitions
        FROM (SELECT r.topic, r.partition
                FROM partitions_in_range(g.topics, g.partition_counts, m.first_position, m.position_count) r
               WHERE g.selector NOT IN ('members', 'queue')
              UNION ALL
              SELECT t.name, a.partition
                FROM group_assignments a
                JOIN topic_definitions t ON t.log_id = a.source_id
               WHERE g.group_type = 'consumer' AND a.group_id = g.group_id AND a.owner = m.member_id) p) held
      ON m.member_id IS NOT NULL
   WHERE g.registered AND (_groups IS NULL OR g.name = ANY (_groups))
   ORDER BY g.name, m.member_id
$$;
