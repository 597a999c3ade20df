-- with_times: returns the least range that includes a range and the times from _first to _last, unless those are NULL.
CREATE OR REPLACE FUNCTION pgcursus_internal.with_times(_range tstzrange, _first timestamptz, _last timestamptz)
RETURNS tstzrange
LANGUAGE sql IMMUTABLE
AS $$
  SELECT CASE WHEN _first IS NULL THEN _range ELSE range_merge(_range, tstzrange(_first, _last, '[]')) END
$$;
