-- record_clock_step: lets the segments of a partition age although their last append is in the future.
--
-- Arguments: _segment  the segment that is too young for retention or compaction to continue. The caller holds
--                      lock_cleaner_state().
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    log_segments (written).
--
-- After the clock has stepped back, a segment can lie years in the future and would block all later ones. It is at
-- least as old as the time since that was noticed, so segment_time() counts from then. last_appended_at is kept,
-- because the clock may be wrong now rather than before: when it is corrected, the segment must not look years old.
CREATE OR REPLACE FUNCTION pgcursus_internal.record_clock_step(_segment pgcursus_internal.log_segments)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _now CONSTANT timestamptz := clock_timestamp();
BEGIN
  IF has_clock_stepped(_segment, _now) THEN
    UPDATE log_segments s
       SET ahead_since = CASE WHEN s.last_appended_at > _now THEN _now END
     WHERE s.log_id = _segment.log_id AND s.partition = _segment.partition AND has_clock_stepped(s, _now);
  END IF;
END
$$;
