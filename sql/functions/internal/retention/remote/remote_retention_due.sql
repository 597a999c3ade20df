-- remote_retention_due: when retire_objects() or schedule_transfer() next has work in a partition.
--
-- Arguments: _topic, _state, _cleaner  the partition's rows; _period, _size_limit  from retention_rules(); _now.
-- Returns:   as work_at of retention_due().
-- Errors:    none.
-- Tables:    remote_objects, log_segments (read), and as next_upload().
CREATE OR REPLACE FUNCTION pgcursus_internal.remote_retention_due(
  _topic pgcursus_internal.topic_definitions, _state pgcursus_internal.partition_states,
  _cleaner pgcursus_internal.cleaner_states, _period interval, _size_limit bigint, _now timestamptz)
RETURNS timestamptz
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _local_bytes CONSTANT bigint := _cleaner.closed_bytes + _cleaner.active_bytes;
  _due_at      timestamptz;
  _first       log_segments;
BEGIN
  IF greatest(_state.remote_end_offset, _state.earliest_offset) < _cleaner.active_base THEN
    _due_at := (next_upload(_topic, _cleaner)).due_at;
  END IF;
  IF _state.remote_end_offset > _state.earliest_offset THEN
    _first := segment_at(_state.log_id, _state.partition, _state.earliest_offset);
    IF _first.end_offset <= _state.remote_end_offset THEN
      _due_at := least(_due_at, local_expiry(_topic, _first, _local_bytes - _first.byte_count));
    END IF;
  END IF;
  IF NOT _topic.is_tiered OR has_clock_stepped(_first, _now)
     OR (_due_at IS NOT NULL AND coalesce(_cleaner.transfer_at, 'infinity') > greatest(_due_at, clock_timestamp())) THEN
    RETURN timestamptz '-infinity';
  END IF;
  RETURN least(
    (SELECT CASE WHEN _state.offloaded_bytes + _local_bytes - o.byte_count >= _size_limit THEN '-infinity'
                 ELSE o.segment_time + _period END
       FROM remote_objects o
      WHERE o.log_id = _state.log_id AND o.partition = _state.partition AND o.state = 'stored'
        AND o.end_offset > _state.remote_start_offset
      ORDER BY o.end_offset
      LIMIT 1),
    (SELECT active_expiry(_cleaner, r.period, r.size_limit) FROM local_retention_rules(_topic) r));
END
$$;
