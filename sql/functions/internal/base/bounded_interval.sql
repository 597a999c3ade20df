-- bounded_interval: a config's milliseconds as an interval that can be added to or subtracted from any real time.
--
-- Arguments: _ms  not negative; NULL: no limit.
-- Returns:   the interval, at most a century. A century stands for "never".
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.bounded_interval(_ms bigint)
RETURNS interval
LANGUAGE sql IMMUTABLE
AS $$
  SELECT least(_ms, 3155760000000) * interval '1 millisecond'
$$;
