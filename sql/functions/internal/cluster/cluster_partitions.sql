-- cluster_partitions: lists all partitions for CLUSTER_STATUS.
--
-- Returns:   one row per partition, ordered bytewise by '<topic>-<partition>'. end_offset is the high watermark.
-- Tables:    topic_definitions, partition_states, record_batches (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.cluster_partitions()
RETURNS TABLE (topic text, partition int, leader_epoch bigint, preferred_broker text, end_offset bigint)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT t.name, p.partition, (SELECT log_epoch()) + p.leader_epoch, p.preferred_broker, p.high_watermark
    FROM topic_definitions t
    JOIN current_log_ends p USING (log_id)
   ORDER BY (t.name || '-' || p.partition) COLLATE "C"
$$;
