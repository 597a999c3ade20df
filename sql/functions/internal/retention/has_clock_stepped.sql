-- has_clock_stepped: whether record_clock_step() has to update a segment.
--
-- Arguments: _segment; _now.
-- Returns:   true if the segment's last append is in the future and ahead_since is unset or also in the future, or if
--            the last append is no longer in the future and ahead_since is still set.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.has_clock_stepped(_segment pgcursus_internal.log_segments, _now timestamptz)
RETURNS boolean
LANGUAGE sql IMMUTABLE
AS $$
  SELECT CASE WHEN _segment.last_appended_at > _now THEN (_segment.ahead_since <= _now) IS NOT TRUE
              ELSE _segment.ahead_since IS NOT NULL END
$$;
