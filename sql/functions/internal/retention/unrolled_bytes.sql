-- unrolled_bytes: the bytes after a partition's closed segments that compaction could work on if housekeeping had rolled
-- their segments.
--
-- Arguments: _topic, _partition; _from  the base offset of the active segment; _to  the last stable offset;
--            _segment_bytes, _roll_ms  as compact_logs().
-- Returns:   a lower bound, which is short by at most one segment.
-- Errors:    none.
-- Tables:    record_batches (read).
--
-- The boundaries of those segments are not known yet. However, a row's segment has rolled, and is older than
-- min.compaction.lag.ms, if a segment's size or a segment's time lies between the row and that lag.
CREATE OR REPLACE FUNCTION pgcursus_internal.unrolled_bytes(
  _topic pgcursus_internal.topic_definitions, _partition int, _from bigint, _to bigint, _segment_bytes bigint, _roll_ms bigint)
RETURNS bigint
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _lag       CONSTANT interval := bounded_interval(coalesce(_topic.min_compaction_lag_ms, 0));
  _roll_time CONSTANT interval := roll_time(_topic, _partition, _from, now(), _roll_ms) - now();
  _cleaner   cleaner_states;
  _last_size int;
BEGIN
  _cleaner.log_id := _topic.log_id;
  _cleaner.partition := _partition;
  IF _lag > interval '0' THEN
    _to := offset_appended_at(_topic.log_id, _partition, _from, _to, now() - _lag);
  END IF;
  -- A segment can be larger than its limit if it has only one row.
  _last_size := (SELECT b.byte_count
                   FROM record_batches b
                  WHERE b.log_id = _topic.log_id AND b.partition = _partition AND b.base_offset < _to
                  ORDER BY b.base_offset DESC
                  LIMIT 1);
  RETURN greatest(
    bytes_between(_cleaner, _from, _to) - greatest(roll_bytes(_topic, _segment_bytes), _last_size),
    bytes_between(_cleaner, _from, offset_appended_at(_topic.log_id, _partition, _from, _to, now() - _lag - _roll_time)));
END
$$;
