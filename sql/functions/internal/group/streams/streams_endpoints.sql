-- streams_endpoints: returns the members' endpoints for interactive queries, with the input partitions of their tasks.
--
-- Returns:   [{endpoint, active, standby}]. The last two are [[topic, [partition, ...]], ...].
-- Tables:    group_members, streams_subtopologies (read), and as streams_member_tasks().
CREATE OR REPLACE FUNCTION pgcursus_internal.streams_endpoints(_s pgcursus_internal.streams_groups)
RETURNS jsonb
LANGUAGE sql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT to_jsonb(ARRAY(
    SELECT jsonb_build_object('endpoint', m.streams_metadata -> 'endpoint') || jsonb_object_agg(r.role, ARRAY(
             SELECT jsonb_build_array(i.topic, jsonb_agg(t.partition ORDER BY t.partition))
               FROM streams_member_tasks(m.group_id, m.member_id, r.role) t
               JOIN streams_subtopologies s ON s.group_id = m.group_id AND s.source_id = t.source_id
              CROSS JOIN unnest(s.input_topics) AS i (topic)
              WHERE t.partition < (_s.partition_counts -> i.topic)::int
              GROUP BY i.topic
              ORDER BY i.topic))
      FROM group_members m, (VALUES ('active'), ('standby')) AS r (role)
     WHERE m.group_id = _s.group_id AND m.streams_metadata ? 'endpoint'
     GROUP BY m.group_id, m.member_id
     ORDER BY m.member_id))
$$;
