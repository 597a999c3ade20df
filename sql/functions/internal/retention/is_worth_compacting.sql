-- is_worth_compacting: whether a compaction pass over the indexed rows of a partition is due.
--
-- Arguments: _topic; _cleaner  the partition's cleaner state;
--            _dirty_ratio  the broker's default, used if the topic does not set min.cleanable.dirty.ratio.
-- Returns:   true when tombstones are overdue; or when there is something to remove, and either the dirty ratio or
--            max.compaction.lag.ms is reached.
-- Errors:    none.
-- Tables:    log_segments, record_batches (read).
--
-- As in Kafka, the dirty ratio is the share of bytes that no pass has seen yet.
CREATE OR REPLACE FUNCTION pgcursus_internal.is_worth_compacting(
  _topic pgcursus_internal.topic_definitions, _cleaner pgcursus_internal.cleaner_states, _dirty_ratio double precision)
RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _now       CONSTANT timestamptz := clock_timestamp();
  _ratio     CONSTANT double precision := coalesce(_topic.min_cleanable_dirty_ratio, _dirty_ratio);
  _is_dirty  CONSTANT boolean := _cleaner.cleaned_offset < _cleaner.indexed_offset;
  _removable CONSTANT bigint := _cleaner.keyed_bytes - _cleaner.latest_bytes;
  _cleanable bigint;
  _dirty     bigint;
BEGIN
  IF _cleaner.deleted_since < _now - 2 * bounded_interval(coalesce(_topic.delete_retention_ms, topic_config_default('delete.retention.ms')))
     AND NOT _cleaner.keeps_keys THEN
    RETURN true;
  END IF;
  IF _removable <= 0 THEN
    RETURN false;
  END IF;
  IF _is_dirty AND _topic.max_compaction_lag_ms IS NOT NULL
     AND (SELECT b.appended_at NOT BETWEEN _now - bounded_interval(_topic.max_compaction_lag_ms) AND _now
            FROM record_batches b
           WHERE b.log_id = _cleaner.log_id AND b.partition = _cleaner.partition AND b.base_offset >= _cleaner.cleaned_offset
           ORDER BY b.base_offset
           LIMIT 1) THEN
    RETURN true;
  END IF;

  SELECT _cleaner.closed_bytes - coalesce(sum(s.byte_count), 0)::bigint INTO _cleanable
    FROM log_segments s
   WHERE s.log_id = _cleaner.log_id AND s.partition = _cleaner.partition AND s.base_offset >= _cleaner.indexed_offset;
  SELECT coalesce(sum(s.byte_count), 0)::bigint INTO _dirty
    FROM log_segments s
   WHERE s.log_id = _cleaner.log_id AND s.partition = _cleaner.partition
     AND _is_dirty AND s.end_offset > _cleaner.cleaned_offset AND s.base_offset < _cleaner.indexed_offset;
  RETURN _dirty > _ratio * _cleanable;
END
$$;
