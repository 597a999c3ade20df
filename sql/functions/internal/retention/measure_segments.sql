-- measure_segments: accounts for the rows appended since the last call, and rolls segments.
--
-- Arguments: _topic; _cleaner  from lock_cleaner_state();
--            _segment_bytes  roll before a row that would exceed this size;
--            _roll_ms  roll a segment whose first row is older, even without new rows. The topic's segment.bytes and
--              segment.ms override both.
-- Returns:   cleaner  the new state, for store_cleaner_state(); is_complete  all rows have been measured.
-- Errors:    none.
-- Tables:    record_batches (read), log_segments (written).
--
-- Rows become visible in offset order, so any snapshot shows a prefix of the log and appends need not be blocked.
CREATE OR REPLACE FUNCTION pgcursus_internal.measure_segments(
  _topic pgcursus_internal.topic_definitions, _cleaner pgcursus_internal.cleaner_states, _segment_bytes bigint, _roll_ms bigint,
  OUT cleaner pgcursus_internal.cleaner_states, OUT is_complete boolean)
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _limit   CONSTANT int := 1000;
  _scanned int := 0;
  _batch   record;
  _roll_at timestamptz := roll_time(_topic, _cleaner.partition, _cleaner.active_base, _cleaner.active_since, _roll_ms);
BEGIN
  cleaner := _cleaner;
  FOR _batch IN
    SELECT b.last_offset, b.byte_count, b.appended_at,
           timestamp_lead(_topic, b.timestamps, b.max_timestamp, b.appended_at) AS lead_ms
      FROM record_batches b
     WHERE b.log_id = cleaner.log_id AND b.partition = cleaner.partition
       AND b.base_offset >= cleaner.measured_offset
     ORDER BY b.base_offset
     LIMIT _limit
  LOOP
    _scanned := _scanned + 1;
    IF cleaner.active_bytes + _batch.byte_count > roll_bytes(_topic, _segment_bytes)
       OR _batch.appended_at >= _roll_at THEN
      cleaner := close_segment(cleaner);
    END IF;
    IF cleaner.active_since IS NULL THEN
      cleaner.active_since := _batch.appended_at;
      cleaner.last_appended_at := _batch.appended_at;
      cleaner.timestamp_lead_ms := 0;
      _roll_at := roll_time(_topic, cleaner.partition, cleaner.active_base, cleaner.active_since, _roll_ms);
    END IF;
    cleaner.active_bytes := cleaner.active_bytes + _batch.byte_count;
    IF cleaner.timestamp_lead_ms > 0 OR _batch.lead_ms > 0 THEN
      cleaner.timestamp_lead_ms := greatest(
        0, _batch.lead_ms,
        cleaner.timestamp_lead_ms - greatest(0, unix_ms(_batch.appended_at) - unix_ms(cleaner.last_appended_at)));
    END IF;
    cleaner.last_appended_at := greatest(cleaner.last_appended_at, _batch.appended_at);
    cleaner.measured_offset := _batch.last_offset + 1;
  END LOOP;
  is_complete := _scanned < _limit;
  -- A segment with an append in the future ends here, so that record_clock_step() can deal with it.
  IF is_complete AND (_roll_at <= clock_timestamp() OR cleaner.last_appended_at > clock_timestamp()) THEN
    cleaner := close_segment(cleaner);
  END IF;
END
$$;
