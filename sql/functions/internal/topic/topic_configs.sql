-- topic_configs: the configs of topics.
--
-- Arguments: _topics  the topic names.
-- Returns:   one row per existing topic, in argument order: the columns that set_topic_configs() stores, and the other
--            configs as an object. retention_hours applies if retention_ms is NULL. A retention_hours of 0 means the
--            broker default, and so does a retention_bytes of 0 unless retention_bytes_is_floor is set.
-- Errors:    none.
-- Tables:    topic_definitions, topic_configs (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.topic_configs(_topics text[])
RETURNS TABLE (
  topic text, cleanup_policy text, retention_ms bigint, retention_hours bigint, retention_bytes bigint,
  min_in_sync_replicas int, max_batch_bytes int, configs jsonb, stamps_on_append boolean, max_ahead_ms bigint,
  delete_retention_ms bigint, retention_bytes_is_floor boolean, max_behind_ms bigint, max_record_bytes int,
  segment_ms bigint, segment_bytes int, segment_jitter_ms bigint, min_compaction_lag_ms bigint,
  max_compaction_lag_ms bigint, min_cleanable_dirty_ratio numeric, cleanup_policy_as_set text,
  timestamp_type_is_set boolean)
LANGUAGE sql STABLE SECURITY DEFINER ROWS 1
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT t.name, t.cleanup_policy, t.retention_ms, t.retention_hours, t.retention_bytes, t.min_in_sync_replicas,
         t.max_batch_bytes,
         (SELECT coalesce(jsonb_object_agg(c.key, c.value), '{}') FROM topic_configs c WHERE c.topic_id = t.topic_id),
         t.stamps_on_append, t.max_ahead_ms, t.delete_retention_ms, t.retention_bytes_is_floor, t.max_behind_ms,
         t.max_record_bytes, t.segment_ms, t.segment_bytes, t.segment_jitter_ms, t.min_compaction_lag_ms,
         t.max_compaction_lag_ms, t.min_cleanable_dirty_ratio, t.cleanup_policy_as_set, t.timestamp_type_is_set
    FROM (SELECT u.name, min(u.ordinal) AS ordinal
            FROM unnest(_topics) WITH ORDINALITY AS u (name, ordinal)
           GROUP BY u.name) w
    JOIN topic_definitions t ON t.name = w.name
   ORDER BY w.ordinal
$$;
