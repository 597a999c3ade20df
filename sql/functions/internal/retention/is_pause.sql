-- is_pause: whether a partition has not been written for so long that retention need not watch it.
--
-- Arguments: _appended_at  of its last row; NULL: unknown;
--            _now.
-- Returns:   true when who appends now has to call remind_retention().
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus.is_pause(_appended_at timestamptz, _now timestamptz)
RETURNS boolean
LANGUAGE sql IMMUTABLE
AS $$
  SELECT (_now - _appended_at < interval '1 minute') IS NOT TRUE
$$;
