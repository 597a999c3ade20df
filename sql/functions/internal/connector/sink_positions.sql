-- sink_positions: the position of a sink connector's group in each partition of its topics.
--
-- Returns:   committed  NULL before the first commit; earliest  the log start offset. A missing topic has one row whose
--            log_id is NULL.
-- Tables:    group_definitions, topic_definitions, partition_states, offset_commits (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.sink_positions(_group text, _topics text[])
RETURNS TABLE (topic text, group_id bigint, log_id bigint, partition int, committed bigint, committed_at timestamptz,
               earliest bigint)
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  RETURN QUERY
  SELECT n.name, g.group_id, p.log_id, p.partition, done.next_offset, done.committed_at, p.log_start_offset
    FROM unnest(_topics) n (name)
    LEFT JOIN topic_definitions t ON t.name = n.name
    LEFT JOIN partition_states p ON p.log_id = t.log_id
    LEFT JOIN group_definitions g ON g.name = _group AND g.registered AND n.name = ANY (g.topics)
    LEFT JOIN LATERAL (
          SELECT o.next_offset, o.committed_at
            FROM offset_commits o
           WHERE o.group_id = g.group_id AND o.log_id = p.log_id AND o.partition = p.partition
           ORDER BY o.next_offset DESC
           LIMIT 1) done ON true;
END
$$;
