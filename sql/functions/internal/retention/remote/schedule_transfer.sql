-- schedule_transfer: sets the time at which a partition of a tiered topic next uploads or offloads a segment.
--
-- Arguments: _topic; _cleaner  from lock_cleaner_state(); _is_measured  measure_segments() has reached the log end.
-- Returns:   the new state, for store_cleaner_state().
-- Errors:    none.
-- Tables:    as the functions it calls.
--
-- An active segment that has exceeded the local limits as a whole is rolled, so that it is uploaded too.
CREATE OR REPLACE FUNCTION pgcursus_internal.schedule_transfer(
  _topic pgcursus_internal.topic_definitions, _cleaner pgcursus_internal.cleaner_states, _is_measured boolean)
RETURNS pgcursus_internal.cleaner_states
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _now     CONSTANT timestamptz := clock_timestamp();
  _offload record;
  _due_at  timestamptz;
BEGIN
  IF _is_measured AND (SELECT active_expiry(_cleaner, r.period, r.size_limit) FROM local_retention_rules(_topic) r) < _now THEN
    _cleaner := close_segment(_cleaner);
  END IF;
  _offload := next_offload(_topic, _cleaner);
  PERFORM record_clock_step(_offload.segment);
  _due_at := least(_offload.due_at, (next_upload(_topic, _cleaner)).due_at);
  _cleaner.transfer_at := CASE
    -- A transfer is running or has failed. The second bound applies after the clock was set back.
    WHEN _cleaner.transfer_until > _now THEN least(_cleaner.transfer_at, _now + interval '5 minutes')
    WHEN _due_at <= _now THEN least(_cleaner.transfer_at, _now)  -- it keeps its place among those that wait for a broker
    ELSE _due_at END;
  RETURN _cleaner;
END
$$;
