-- truncation_blockers: describes the transactions and replication slots that keep the removed rows of a storage table.
--
-- Arguments: _storage  its row of storage_tables, in state released or moving, or in step erase.
-- Returns:   a comma-separated list; NULL if there are none.
-- Errors:    none.
-- Tables:    pg_locks, pg_stat_activity (read), and as old_snapshots().
CREATE OR REPLACE FUNCTION pgcursus_internal.truncation_blockers(_storage pgcursus_internal.storage_tables)
RETURNS text
LANGUAGE sql VOLATILE
AS $$
  SELECT string_agg(h.holder, ', ')
    FROM (SELECT old_snapshots(coalesce(_storage.released_xid, _storage.move_xid), coalesce(_storage.released_at, _storage.move_checked_at))
           UNION
          SELECT coalesce('pid ' || l.pid || ' (' || concat_ws(', ', a.usename, nullif(a.application_name, '')) || ')',
                          'a prepared transaction')
            FROM pg_locks l
            LEFT JOIN pg_stat_activity a USING (pid)
           WHERE _storage.state = 'released'
             AND l.virtualtransaction = ANY (lock_holders(storage_table(_storage.table_number))
                                             || lock_holders('batch_storage_guard'))) AS h (holder)
$$;
