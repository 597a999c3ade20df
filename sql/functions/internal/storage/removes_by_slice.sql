-- removes_by_slice: whether records that retention has given up stay until their whole slice goes.
--
-- Arguments: none.
-- Returns:   true when one is closed, or was within a day. A database that takes in less than a slice a day removes
--            row by row: vacuum gives the room to what comes next.
-- Errors:    none.
-- Tables:    batch_slices (read).
CREATE OR REPLACE FUNCTION pgcursus.removes_by_slice()
RETURNS boolean
LANGUAGE sql STABLE
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
  SELECT bool_or(s.closed_at IS NOT NULL OR s.opened_at > clock_timestamp() - interval '1 day') IS TRUE
    FROM batch_slices s
$$;
