-- segment_roll_ms: the age at which a segment is closed, unless its topic sets segment.ms.
--
-- Arguments: _settings  the row of housekeeping_settings.
-- Returns:   milliseconds.
-- Errors:    none.
-- Tables:    none.
--
-- A record expires with its segment, so this time is a part of the erasure delay; see docs/internals/storage.md.
CREATE OR REPLACE FUNCTION pgcursus_internal.segment_roll_ms(_settings pgcursus_internal.housekeeping_settings)
RETURNS bigint
LANGUAGE sql IMMUTABLE
AS $$
  SELECT least(_settings.log_segment_roll_ms, _settings.max_erasure_delay_ms / 8)
$$;
