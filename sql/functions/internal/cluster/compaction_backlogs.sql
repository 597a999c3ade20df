-- compaction_backlogs: returns the compaction backlog of each compacted topic.
--
-- Returns:   bytes  the sum of compaction_backlog() over its partitions.
-- Tables:    housekeeping_settings, topic_definitions (read), and as compaction_backlog().
CREATE OR REPLACE FUNCTION pgcursus_internal.compaction_backlogs()
RETURNS TABLE (log_id bigint, bytes bigint)
LANGUAGE plpgsql STABLE ROWS 100
AS $$
BEGIN
  RETURN QUERY
  SELECT t.log_id, sum(b.bytes)::bigint
    FROM housekeeping_settings s
    JOIN topic_definitions t ON t.cleanup_policy LIKE '%compact'
   CROSS JOIN LATERAL generate_series(0, t.partition_count - 1) AS p (partition)
   CROSS JOIN LATERAL compaction_backlog(t, p.partition, s.log_min_cleanable_dirty_ratio, s.log_segment_bytes, segment_roll_ms(s)) b
   GROUP BY t.log_id;
END
$$;
