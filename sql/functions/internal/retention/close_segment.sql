-- close_segment: rolls the measured part of the active segment into a closed segment, unless it is empty.
--
-- Arguments: _cleaner  the partition's cleaner state.
-- Returns:   the state with an empty active segment.
-- Errors:    none.
-- Tables:    log_segments (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.close_segment(_cleaner pgcursus_internal.cleaner_states)
RETURNS pgcursus_internal.cleaner_states
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  IF _cleaner.active_since IS NULL THEN
    RETURN _cleaner;
  END IF;
  INSERT INTO log_segments (log_id, partition, base_offset, end_offset, byte_count, last_appended_at, timestamp_lead_ms)
  VALUES (_cleaner.log_id, _cleaner.partition, _cleaner.active_base, _cleaner.measured_offset,
          _cleaner.active_bytes, _cleaner.last_appended_at, _cleaner.timestamp_lead_ms);
  _cleaner.closed_bytes := _cleaner.closed_bytes + _cleaner.active_bytes;
  _cleaner.active_base := _cleaner.measured_offset;
  _cleaner.active_bytes := 0;
  _cleaner.active_since := NULL;
  RETURN _cleaner;
END
$$;
