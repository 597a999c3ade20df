-- segment_time: the time from which the age of a closed segment is counted.
--
-- Arguments: _segment; _now.
-- Returns:   the time of its last append, or its greatest record timestamp if that is later.
-- Errors:    none.
-- Tables:    none.
--
-- Kafka uses the greatest record timestamp alone. The later of the two never removes a record earlier than Kafka
-- does, and also keeps a record with an old timestamp for the whole period. See record_clock_step() for ahead_since.
CREATE OR REPLACE FUNCTION pgcursus_internal.segment_time(_segment pgcursus_internal.log_segments, _now timestamptz)
RETURNS timestamptz
LANGUAGE sql STABLE
AS $$
  SELECT CASE WHEN _segment.last_appended_at > _now THEN coalesce(_segment.ahead_since, _segment.last_appended_at)
              ELSE _segment.last_appended_at END
         + pgcursus_internal.bounded_interval(_segment.timestamp_lead_ms)
$$;
