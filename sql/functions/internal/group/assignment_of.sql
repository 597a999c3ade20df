-- assignment_of: returns an existing member's assignment, optionally for one topic.
--
-- Returns:   one row per partition, in order; one row without topic and partition if it has none.
-- Tables:    group_definitions, group_members (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.assignment_of(_group text, _member text, _topic text)
RETURNS SETOF pgcursus_internal.member_assignment
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  RETURN QUERY
  SELECT g.group_id, g.generation, m.member_id, g.selector <> 'topic', p.topic, p.partition
    FROM group_definitions g
    JOIN group_members m ON m.group_id = g.group_id
    LEFT JOIN LATERAL partitions_in_range(g.topics, g.partition_counts, m.first_position, m.position_count) p
      ON _topic IS NULL OR p.topic = _topic
   WHERE g.name = _group AND m.member_id = _member;
END
$$;
