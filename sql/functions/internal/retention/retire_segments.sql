-- retire_segments: advances the log start offset past the segments that exceed the topic's retention limits.
--
-- Arguments: _topic; _cleaner  from lock_cleaner_state(); _earliest  the log start offset;
--            _hours, _bytes  as retention_rules(); _is_measured  measure_segments() has reached the log end.
-- Returns:   cleaner  the new state; earliest  the new log start offset; more  further segments may have expired.
-- Errors:    none.
-- Tables:    log_segments (written), transaction_partitions (read), and as partition_tail(), advance_log_start(),
--            record_clock_step() and hold_for_queues().
--
-- It never passes the last stable offset, the high watermark or a queue's unsettled job. An active segment that
-- has expired as a whole is rolled and removed too.
CREATE OR REPLACE FUNCTION pgcursus_internal.retire_segments(
  _topic pgcursus_internal.topic_definitions, _cleaner pgcursus_internal.cleaner_states, _earliest bigint, _hours bigint, _bytes bigint,
  _is_measured boolean, OUT cleaner pgcursus_internal.cleaner_states, OUT earliest bigint, OUT more boolean)
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _limit CONSTANT int := 200;
  _now   CONSTANT timestamptz := clock_timestamp();
  _rules   record;
  _retired int := 0;
  _stable  bigint;
  _segment log_segments;
  _size    bigint;
  _due_end bigint := _earliest;
  _hold    record;
  _removed record;
BEGIN
  cleaner := _cleaner;
  earliest := _earliest;
  more := false;
  SELECT r.* INTO _rules FROM retention_rules(_topic, _hours, _bytes) r;
  IF NOT FOUND THEN
    PERFORM end_queue_holds(cleaner.log_id, cleaner.partition, 'retention');
    RETURN;
  END IF;
  IF _is_measured AND active_expiry(cleaner, _rules.period, _rules.size_limit) < _now THEN
    cleaner := close_segment(cleaner);
  END IF;
  _stable := least((SELECT x.first_offset FROM first_unstable_offset(cleaner.log_id, cleaner.partition) x),
                   (SELECT t.committed_limit FROM partition_tail(cleaner.log_id, cleaner.partition) t));
  _size := cleaner.closed_bytes + cleaner.active_bytes;
  FOR _segment IN
    SELECT s.*
      FROM log_segments s
     WHERE s.log_id = cleaner.log_id AND s.partition = cleaner.partition
       AND s.base_offset >= _earliest
     ORDER BY s.base_offset
     LIMIT _limit
  LOOP
    IF _segment.end_offset > _stable
       OR (segment_time(_segment, _now) + _rules.period >= _now
           AND (_size - _segment.byte_count >= _rules.size_limit) IS NOT TRUE) THEN
      PERFORM record_clock_step(_segment);
      EXIT;
    END IF;
    _retired := _retired + 1;
    _due_end := _segment.end_offset;
    _size := _size - _segment.byte_count;
  END LOOP;
  IF _retired = 0 THEN
    PERFORM end_queue_holds(cleaner.log_id, cleaner.partition, 'retention');
    RETURN;
  END IF;
  _hold := hold_for_queues(cleaner.log_id, cleaner.partition, 'retention', _due_end, _retired = _limit);
  more := _hold.more OR (_retired = _limit AND _hold.settled_end = _due_end);

  WITH removed AS (
    DELETE FROM log_segments s
     WHERE s.log_id = cleaner.log_id AND s.partition = cleaner.partition
       AND s.base_offset >= _earliest AND s.base_offset < _hold.settled_end AND s.end_offset <= _hold.settled_end
    RETURNING s.*)
  SELECT max(r.end_offset) AS end_offset, sum(r.byte_count)::bigint AS byte_count, sum(r.keyed_bytes)::bigint AS keyed_bytes
    INTO _removed
    FROM removed r;
  IF _removed.end_offset IS NOT NULL THEN
    earliest := _removed.end_offset;
    cleaner.closed_bytes := cleaner.closed_bytes - _removed.byte_count;
    cleaner.keyed_bytes := cleaner.keyed_bytes - _removed.keyed_bytes;
    cleaner := advance_log_start(cleaner, earliest);
  END IF;
END
$$;
