-- import_positions: the state of each partition of an imported topic.
--
-- Returns:   one row per partition, in order; none if the topic is not an import from _source_cluster:
--            end_offset      the import's position: the log end offset, or what it was at the cut-over;
--            source_start, last_offset, last_digest  as in partition_imports; last_offset is -1 without a record;
--            cleaned_offset  compaction may have removed records below this offset;
--            expired_before  retention may have removed records with an earlier timestamp, in Unix milliseconds.
-- Errors:    none.
-- Tables:    topic_definitions, topic_imports, partition_imports, cleaner_states (read), and as partition_tail().
CREATE OR REPLACE FUNCTION pgcursus_internal.import_positions(_topic text, _source_cluster text)
RETURNS TABLE (
  partition int, log_id bigint, is_importing boolean, is_compacted boolean, earliest_offset bigint, end_offset bigint,
  source_start bigint, last_offset bigint, last_digest bigint, cleaned_offset bigint, expired_before bigint,
  is_packed boolean)
LANGUAGE sql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT i.partition, t.log_id, t.is_importing, t.cleanup_policy LIKE '%compact', l.log_start_offset,
         coalesce(i.cut_over_offset, l.end_offset), i.source_start,
         CASE WHEN i.last_offset < l.end_offset THEN i.last_offset ELSE -1 END,  -- the topic may have been truncated
         i.last_digest, coalesce(u.cleaned_offset, 0),
         CASE WHEN t.cleanup_policy NOT LIKE 'delete%' THEN -1
              WHEN coalesce(t.retention_bytes, 0) >= 0 OR t.retention_ms IS NULL THEN 9223372036854775807
              WHEN t.retention_ms = -1 THEN -1
              ELSE unix_ms(clock_timestamp()) - t.retention_ms END,
         t.is_packed
    FROM topic_definitions t
    JOIN topic_imports s USING (topic_id)
    JOIN partition_imports i USING (topic_id)
   CROSS JOIN LATERAL partition_tail(t.log_id, i.partition) l
    LEFT JOIN cleaner_states u ON u.log_id = t.log_id AND u.partition = i.partition
   WHERE t.name = _topic AND s.source_cluster = _source_cluster
   ORDER BY i.partition
$$;
