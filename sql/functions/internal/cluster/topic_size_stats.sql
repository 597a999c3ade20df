-- topic_size_stats: returns the size and settings of every topic, for metrics and the console.
--
-- Returns:   records       the offset span, an upper bound;
--            bytes         as in the view topics;
--            appended      the sum of the log end offsets;
--            appended_bytes  the bytes ever appended to its current log;
--            retention_ms, retention_bytes  NULL: the broker default; negative: unlimited;
--            remote_bytes  the size of its files in remote storage; NULL unless the topic is tiered;
--            upload_lag_bytes, upload_lag_seconds  as upload_lags(), or 0;
--            compaction_backlog_bytes  as compaction_backlogs(); NULL unless the topic is compacted.
-- Tables:    topic_definitions, partition_states, cleaner_states, record_batches (read), and as upload_lags() and
--            compaction_backlogs().
--
-- It reads at most two batches of each partition that is not compacted.
CREATE OR REPLACE FUNCTION pgcursus_internal.topic_size_stats()
RETURNS TABLE (
  topic text, partitions int, records bigint, bytes bigint, appended bigint, appended_bytes bigint, cleanup_policy text,
  auth_policy text, read_acl text, retention_ms bigint, retention_bytes bigint, remote_bytes bigint,
  upload_lag_bytes bigint, upload_lag_seconds float8, compaction_backlog_bytes bigint)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT t.name, t.partition_count, s.records, s.bytes, s.appended, s.appended_bytes, t.cleanup_policy, t.auth_policy,
         array_to_string(t.read_acl, ','), t.retention_ms, t.retention_bytes,
         CASE WHEN t.is_tiered THEN s.remote_bytes END, coalesce(l.bytes, 0), coalesce(l.seconds, 0), c.bytes
    FROM topic_definitions t
    LEFT JOIN upload_lags() l USING (log_id)
    LEFT JOIN compaction_backlogs() c USING (log_id)
   CROSS JOIN LATERAL (
      SELECT sum(p.end_offset - p.log_start_offset)::bigint AS records,
             sum(p.local_bytes)::bigint AS bytes,
             sum(p.end_offset)::bigint AS appended,
             sum(p.end_position)::bigint AS appended_bytes,
             sum(p.remote_bytes)::bigint AS remote_bytes
        FROM current_log_ends p
       WHERE p.log_id = t.log_id) s
   ORDER BY t.name
$$;
