-- is_cleanable: whether min.compaction.lag.ms allows compaction at an offset (KIP-58).
--
-- Arguments: _topic, _partition; _offset  an offset in a closed segment. The caller holds lock_cleaner_state().
-- Returns:   true when all records of that segment are at least as old as the lag.
-- Errors:    none.
-- Tables:    log_segments (read), and as record_clock_step().
CREATE OR REPLACE FUNCTION pgcursus_internal.is_cleanable(_topic pgcursus_internal.topic_definitions, _partition int, _offset bigint)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _now     CONSTANT timestamptz := clock_timestamp();
  _segment log_segments;
BEGIN
  IF coalesce(_topic.min_compaction_lag_ms, 0) = 0 THEN
    RETURN true;
  END IF;
  _segment := segment_at(_topic.log_id, _partition, _offset);
  IF segment_time(_segment, _now) > _now - bounded_interval(_topic.min_compaction_lag_ms) THEN
    PERFORM record_clock_step(_segment);
    RETURN false;
  END IF;
  RETURN true;
END
$$;
