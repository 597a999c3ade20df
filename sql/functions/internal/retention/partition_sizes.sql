-- partition_sizes: the sizes of partitions, computed as in the view topics.
--
-- Arguments: _topics  the topic names; NULL: every topic.
-- Returns:   one row per partition; byte_count  uncompressed records, or compressed packed records.
-- Errors:    none.
-- Tables:    topic_definitions, partition_states, cleaner_states, record_batches (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.partition_sizes(_topics text[])
RETURNS TABLE (topic text, partition int, byte_count bigint)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT t.name, p.partition, p.local_bytes
    FROM topic_definitions t
    JOIN current_log_ends p USING (log_id)
   WHERE _topics IS NULL OR t.name = ANY (_topics)
   ORDER BY t.name, p.partition
$$;
