-- check_time_zone: validates the time zone of a schedule.
--
-- Errors:    invalid_parameter_value.
--
-- AT TIME ZONE also accepts abbreviations, which have no daylight saving time and depend on timezone_abbreviations, and
-- POSIX offsets such as UTC+2, whose sign is the opposite of ISO 8601's.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_time_zone(_zone text)
RETURNS void
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  IF _zone = 'UTC' THEN  -- pg_timezone_names reads hundreds of files
    RETURN;
  END IF;
  PERFORM FROM pg_timezone_names z WHERE z.name = _zone AND strpos(z.name, '/') > 0;
  IF NOT FOUND THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('unknown time zone "%s"', left(_zone, 100)),
      HINT = 'Use UTC, or a name of the form Europe/Berlin from the view pg_timezone_names.';
  END IF;
END
$$;
