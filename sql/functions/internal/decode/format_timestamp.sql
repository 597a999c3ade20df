-- format_timestamp: formats a time since 1970 as in RFC 3339, without a time zone.
--
-- Returns:   NULL outside the years 1 to 9999, or if _nanos is not a fraction of a second.
CREATE OR REPLACE FUNCTION pgcursus_internal.format_timestamp(_seconds bigint, _nanos bigint)
RETURNS text
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  IF _seconds NOT BETWEEN -62135596800 AND 253402300799 OR _nanos NOT BETWEEN 0 AND 999999999 THEN
    RETURN NULL;
  END IF;
  -- Days are added separately, because an interval is computed in floating point.
  RETURN to_char(date '1970-01-01' + (_seconds / 86400)::int + make_interval(secs => _seconds % 86400),
                 'YYYY-MM-DD"T"HH24:MI:SS') || format_fraction(_nanos);
END
$$;
