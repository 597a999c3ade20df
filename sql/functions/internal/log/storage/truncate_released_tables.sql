-- truncate_released_tables: truncates the released storage tables, due or not, if this transaction holds the guard
-- lock.
--
-- Arguments: _min_age  skip tables whose first truncation attempt is more recent than this.
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    storage_tables (read), and as truncate_storage_table().
--
-- Acquiring the guard delays SQL sessions, so each acquisition is used for all the work that needs it. Otherwise
-- rotation, which comes first, could use every one.
CREATE OR REPLACE FUNCTION pgcursus_internal.truncate_released_tables(_min_age interval)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  IF EXISTS (SELECT
               FROM pg_locks l
              WHERE l.pid = pg_backend_pid() AND l.relation = 'batch_storage_guard'::regclass
                AND l.mode = 'AccessExclusiveLock') THEN
    PERFORM truncate_storage_table(s)
       FROM storage_tables s
      WHERE s.state = 'released' AND least(s.released_at, now()) <= now() - _min_age
      ORDER BY s.table_number;
  END IF;
END
$$;
