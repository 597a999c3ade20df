-- partition_sizes: the sizes of partitions, computed as in the view topics.
--
-- Arguments: _topics  the topic names; NULL: every topic.
-- Returns:   one row per partition; byte_count  uncompressed payloads and keys, or compressed packed records.
-- Errors:    none.
-- Tables:    topic_definitions, partition_states, cleaner_states, record_batches (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.partition_sizes(_topics text[])
RETURNS TABLE (topic text, partition int, byte_count bigint)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT t.name, p.partition,
         (coalesce(u.closed_bytes + u.active_bytes, 0)
          + coalesce((SELECT sum(b.byte_count)
                        FROM record_batches b
                       WHERE b.log_id = p.log_id AND b.partition = p.partition
                         AND b.base_offset >= coalesce(u.measured_offset, p.earliest_offset)), 0))::bigint
    FROM topic_definitions t
    JOIN partition_states p USING (log_id)
    LEFT JOIN cleaner_states u USING (log_id, partition)
   WHERE _topics IS NULL OR t.name = ANY (_topics)
   ORDER BY t.name, p.partition
$$;
