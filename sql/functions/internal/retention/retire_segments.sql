-- retire_segments: advances the log start offset past the segments that exceed the topic's retention limits.
--
-- Arguments: _topic; _cleaner  from lock_cleaner_state(); _earliest  the log start offset;
--            _hours, _bytes  as retention_rules(); _is_measured  measure_segments() has reached the log end.
-- Returns:   cleaner  the new state; earliest  the new log start offset; more  further segments may have expired.
-- Errors:    none.
-- Tables:    log_segments (written), transaction_partitions (read), and as partition_tail(), advance_log_start() and
--            record_clock_step().
--
-- It never passes the last stable offset or the high watermark. If the limits are Kafka topic configs, an active
-- segment that has expired as a whole is rolled and removed too.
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
BEGIN
  cleaner := _cleaner;
  earliest := _earliest;
  more := false;
  SELECT r.* INTO _rules FROM retention_rules(_topic, _hours, _bytes) r;
  IF NOT FOUND THEN
    RETURN;
  END IF;
  IF _is_measured
     AND active_expiry(cleaner, _rules.period, _rules.by_record_time, _rules.size_limit, _rules.size_is_floor) < _now THEN
    cleaner := close_segment(cleaner);
  END IF;
  _stable := least((SELECT x.first_offset FROM first_unstable_offset(cleaner.log_id, cleaner.partition) x),
                   (SELECT t.committed_limit FROM partition_tail(cleaner.log_id, cleaner.partition) t));
  FOR _segment IN
    SELECT s.*
      FROM log_segments s
     WHERE s.log_id = cleaner.log_id AND s.partition = cleaner.partition
       AND s.base_offset >= _earliest
     ORDER BY s.base_offset
     LIMIT _limit
  LOOP
    IF _segment.end_offset > _stable
       OR (segment_time(_segment, _rules.by_record_time, _now) + _rules.period >= _now
           AND NOT exceeds_size_limit(cleaner.closed_bytes + cleaner.active_bytes, _segment.byte_count,
                                      _rules.size_limit, _rules.size_is_floor)) THEN
      PERFORM record_clock_step(_segment);
      EXIT;
    END IF;
    _retired := _retired + 1;
    earliest := _segment.end_offset;
    cleaner.closed_bytes := cleaner.closed_bytes - _segment.byte_count;
    cleaner.keyed_bytes := cleaner.keyed_bytes - _segment.keyed_bytes;
  END LOOP;
  more := _retired = _limit;
  IF _retired = 0 THEN
    RETURN;
  END IF;

  DELETE FROM log_segments s
   WHERE s.log_id = cleaner.log_id AND s.partition = cleaner.partition
     AND s.base_offset >= _earliest AND s.base_offset < earliest;
  cleaner := advance_log_start(cleaner, earliest);
END
$$;
