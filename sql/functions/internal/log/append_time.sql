-- append_time: the time at which a record was appended.
--
-- Arguments: _appended_at  the batch's appended_at; _delay  the record's element of append_delays, or NULL.
-- Returns:   the time.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.append_time(_appended_at timestamptz, _delay bigint)
RETURNS timestamptz
LANGUAGE sql STABLE
AS $$
  SELECT coalesce(_appended_at + _delay * interval '1 microsecond', _appended_at)
$$;
