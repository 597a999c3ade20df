-- record_time: a record's time, by which records are looked for.
--
-- Arguments: _unix_ms  what its producer says, milliseconds; NULL: nothing; _appended_at.
-- Returns:   milliseconds: its own, whatever the value; else when it was appended.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus.record_time(_unix_ms bigint, _appended_at timestamptz)
RETURNS bigint
LANGUAGE sql STABLE
AS $$
  SELECT coalesce(_unix_ms, floor(extract(epoch FROM _appended_at) * 1000)::bigint)
$$;
