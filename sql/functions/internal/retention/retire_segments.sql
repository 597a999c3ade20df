-- retire_segments: advances the log start offset past the segments that exceed the topic's retention limits.
--
-- Arguments: _topic; _cleaner  from lock_cleaner_state(); _earliest  the log start offset, which is local;
--            _hours, _bytes  as retention_rules(); _is_measured  measure_segments() has reached the log end.
-- Returns:   cleaner  the new state; earliest  the new log start offset; more  further segments may have expired.
-- Errors:    none.
-- Tables:    as the functions it calls.
--
-- It never passes the last stable offset, the high watermark or a queue's unsettled job. An active segment that
-- has expired as a whole is rolled and removed too.
CREATE OR REPLACE FUNCTION pgcursus_internal.retire_segments(
  _topic pgcursus_internal.topic_definitions, _cleaner pgcursus_internal.cleaner_states, _earliest bigint, _hours bigint, _bytes bigint,
  _is_measured boolean, OUT cleaner pgcursus_internal.cleaner_states, OUT earliest bigint, OUT more boolean)
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _rules   record;
  _expired record;
  _hold    record;
BEGIN
  cleaner := _cleaner;
  earliest := _earliest;
  more := false;
  SELECT r.* INTO _rules FROM retention_rules(_topic, _hours, _bytes) r;
  IF FOUND THEN
    IF _is_measured AND active_expiry(cleaner, _rules.period, _rules.size_limit) < clock_timestamp() THEN
      cleaner := close_segment(cleaner);
    END IF;
    _expired := expired_segments_end(cleaner, _earliest, cleanable_end(cleaner.log_id, cleaner.partition), _rules.period,
                                     _rules.size_limit);
    IF _expired.end_offset > _earliest THEN
      _hold := hold_for_queues(cleaner.log_id, cleaner.partition, 'retention', _expired.end_offset, _expired.more);
      more := _hold.more OR (_expired.more AND _hold.settled_end = _expired.end_offset);
      _expired := remove_segments(cleaner, _earliest, _hold.settled_end, _offloads => false);
      cleaner := _expired.cleaner;
      earliest := _expired.earliest;
      RETURN;
    END IF;
  END IF;
  PERFORM end_queue_holds(cleaner.log_id, cleaner.partition, 'retention');
END
$$;
