-- describe_members: returns the live members of a group; see the view members.
--
-- Tables:    as live_members() and member_partitions().
CREATE OR REPLACE FUNCTION pgcursus_internal.describe_members(_g pgcursus_internal.group_definitions)
RETURNS TABLE (
  member text, instance_id text, client_id text, host text, partitions bigint, assignment jsonb, joined_at timestamptz,
  last_heartbeat timestamptz)
LANGUAGE sql STABLE ROWS 10
AS $$
  SELECT m.member_id, m.instance_id, nullif(m.client_id, ''), ltrim(m.client_host, '/'), a.partitions, a.assignment,
         m.joined_at, last_heartbeat_time(m)
    FROM live_members(_g.group_id) m
   CROSS JOIN LATERAL (
      SELECT coalesce(sum(cardinality(t.numbers)), 0) AS partitions,
             coalesce(jsonb_object_agg(t.topic, t.numbers), '{}') AS assignment
        FROM (SELECT p.topic, array_agg(p.partition ORDER BY p.partition) AS numbers
                FROM member_partitions(_g, m) p
               GROUP BY p.topic) t) a
$$;
