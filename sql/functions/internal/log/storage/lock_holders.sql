-- lock_holders: the other transactions that hold a lock on a relation.
--
-- Arguments: _relation.
-- Returns:   their virtual transaction ids; an empty array when there is none.
-- Errors:    none.
-- Tables:    pg_locks (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.lock_holders(_relation regclass)
RETURNS text[]
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN (SELECT coalesce(array_agg(DISTINCT l.virtualtransaction), '{}')
            FROM pg_locks l
           WHERE l.relation = _relation AND l.granted AND l.pid IS DISTINCT FROM pg_backend_pid()
             AND l.database = (SELECT d.oid FROM pg_database d WHERE d.datname = current_database()));
END
$$;
