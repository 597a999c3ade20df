-- offload_segments: removes the uploaded segments that exceed a tiered topic's local limits, and schedules the next upload.
--
-- Arguments: _topic; _cleaner  from lock_cleaner_state(); _earliest  the local log start offset;
--            _is_measured  measure_segments() has reached the log end.
-- Returns:   as retire_segments(). The log start offset does not change.
-- Errors:    none.
-- Tables:    partition_states (read), and as the functions it calls.
--
-- An active segment that has expired as a whole is rolled, so that it is uploaded too.
CREATE OR REPLACE FUNCTION pgcursus_internal.offload_segments(
  _topic pgcursus_internal.topic_definitions, _cleaner pgcursus_internal.cleaner_states, _earliest bigint,
  _is_measured boolean, OUT cleaner pgcursus_internal.cleaner_states, OUT earliest bigint, OUT more boolean)
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _now      CONSTANT timestamptz := clock_timestamp();
  _uploaded CONSTANT bigint := (SELECT coalesce(p.remote_end_offset, _earliest) FROM partition_states p
                                 WHERE p.log_id = _cleaner.log_id AND p.partition = _cleaner.partition);
  _rules    record;
  _step     record;
  _end      bigint;
  _due_at   timestamptz;
BEGIN
  cleaner := _cleaner;
  earliest := _earliest;
  more := false;
  SELECT r.* INTO _rules FROM local_retention_rules(_topic) r;
  IF _is_measured AND active_expiry(cleaner, _rules.period, _rules.size_limit) < _now THEN
    cleaner := close_segment(cleaner);
  END IF;
  _step := expired_segments_end(cleaner, _earliest, _uploaded, _rules.period, _rules.size_limit);
  IF _step.end_offset > _earliest THEN
    _end := least(_step.end_offset,
                  (SELECT min(r.first_offset) FROM local_readers(cleaner.log_id, cleaner.partition, _earliest, _step.end_offset) r));
    more := _step.more AND _end = _step.end_offset;
    _step := remove_segments(cleaner, _earliest, _end, _offloads => true);
    cleaner := _step.cleaner;
    earliest := _step.earliest;
  END IF;
  -- A partition that is due keeps its place among those that wait for a broker.
  _due_at := (next_upload(_topic, cleaner)).due_at;
  cleaner.upload_at := CASE WHEN _due_at <= _now THEN least(cleaner.upload_at, _now) ELSE _due_at END;
END
$$;
