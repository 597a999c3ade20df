-- show_group: describes a consumer group for the console; no row if it does not exist.
--
-- Returns:   partition_details  a JSON array of partitions with member, committed offset, lag and queue counts;
--            member_list  a JSON array of members.
-- Tables:    group_members, and as the views groups, group_lag and queues (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.show_group(_group text)
RETURNS TABLE (
  "group" text, generation bigint, selector text, selector_text text, topics json, last_rebalance timestamptz,
  registered_at timestamptz, partition_details json, member_list json)
LANGUAGE sql STABLE SECURITY DEFINER ROWS 1
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET jit = off
AS $$
  SELECT g."group", g.generation, g.selector, g.selector_text, to_json(g.topics), g.last_rebalance, g.registered_at,
         (SELECT coalesce(json_agg(json_build_object(
                   'topic', l.topic, 'partition', l.partition, 'member', l.member, 'committed', l.committed,
                   'earliest_offset', l.earliest_offset, 'end_offset', l.end_offset, 'lag', l.lag,
                   'committed_at', l.committed_at, 'waiting', q.waiting, 'in_flight', q.taken) ORDER BY l.topic, l.partition), '[]')
            FROM group_lag l
            LEFT JOIN queues q USING ("group", topic, partition)
           WHERE l."group" = g."group"),
         (SELECT coalesce(json_agg(json_build_object(
                   'member', m.member_id, 'client', m.client_id, 'address', m.client_host,
                   'last_heartbeat', last_heartbeat_time(m),
                   'partitions', m.position_count + (SELECT count(*) FROM group_assignments a
                                                      WHERE a.group_id = m.group_id AND a.owner = m.member_id))
                   ORDER BY m.member_id), '[]')
            FROM group_members m
           WHERE m.group_id = g.group_id)
    FROM groups g
   WHERE g."group" = _group
$$;
