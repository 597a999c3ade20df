-- consumer_group_pools: groups the subscribed topics of a consumer group by their subscribers, fewest subscribers first.
--
-- Returns:   members  the subscribers: static members by instance ID, so that a restart keeps their order, then the others;
--            log_ids, partition_counts  the topics, as parallel arrays.
-- Tables:    group_members, assignable_topics (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.consumer_group_pools(_group_id bigint)
RETURNS TABLE (members text[], log_ids bigint[], partition_counts int[])
LANGUAGE sql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT s.members, array_agg(t.log_id ORDER BY t.log_id), array_agg(t.partition_count ORDER BY t.log_id)
    FROM (SELECT n.topic, array_agg(m.member_id ORDER BY m.instance_id, m.member_id) AS members
            FROM group_members m
           CROSS JOIN LATERAL (SELECT DISTINCT unnest(m.topics || m.regex_topics)) AS n (topic)
           WHERE m.group_id = _group_id
           GROUP BY n.topic) s
   CROSS JOIN LATERAL (SELECT d.log_id, d.partition_count FROM assignable_topics d WHERE d.name = s.topic LIMIT 1) t
   GROUP BY s.members
   ORDER BY cardinality(s.members), s.members
$$;
