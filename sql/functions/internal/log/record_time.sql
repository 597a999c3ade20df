-- record_time: a record's effective timestamp, as used by searches.
--
-- Arguments: _unix_ms  the producer's timestamp, or NULL; _appended_at.
-- Returns:   Unix milliseconds: the producer's timestamp if there is one, else the append time.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.record_time(_unix_ms bigint, _appended_at timestamptz)
RETURNS bigint
LANGUAGE sql STABLE
AS $$
  SELECT coalesce(_unix_ms, floor(extract(epoch FROM _appended_at) * 1000)::bigint)
$$;
