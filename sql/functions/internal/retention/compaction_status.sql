-- compaction_status: the segment count and size of compacted topics.
--
-- Arguments: _topics  the topic names.
-- Returns:   one row per compacted topic; segment_count includes active segments; byte_count as partition_sizes().
-- Errors:    none.
-- Tables:    topic_definitions, log_segments (read), and as partition_sizes().
CREATE OR REPLACE FUNCTION pgcursus_internal.compaction_status(_topics text[])
RETURNS TABLE (topic text, partition_count int, cleanup_policy text, segment_count bigint, byte_count bigint)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT t.name, t.partition_count, t.cleanup_policy,
         t.partition_count + (SELECT count(*) FROM log_segments s WHERE s.log_id = t.log_id),
         (SELECT sum(p.byte_count) FROM partition_sizes(ARRAY[t.name]) p)::bigint
    FROM topic_definitions t
   WHERE t.name = ANY (_topics) AND t.cleanup_policy LIKE '%compact'
   ORDER BY t.name
$$;
