-- empty_released_slices: truncates the released slices, due or not, if this transaction has locked out the SQL sessions.
--
-- Arguments: _min_age  skip slices that have waited less than this since the first attempt to truncate them.
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    batch_slices (read), and as empty_slice().
--
-- Draining the sessions delays them, so each drain is used for all the work that needs one. Otherwise opening the next
-- slice, which comes first, could take every drain.
CREATE OR REPLACE FUNCTION pgcursus.empty_released_slices(_min_age interval)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  IF EXISTS (SELECT
               FROM pg_locks l
              WHERE l.pid = pg_backend_pid() AND l.relation = 'batch_slice_guard'::regclass
                AND l.mode = 'AccessExclusiveLock') THEN
    PERFORM empty_slice(s)
       FROM batch_slices s
      WHERE s.state = 'released' AND least(s.released_at, now()) <= now() - _min_age
      ORDER BY s.slice;
  END IF;
END
$$;
