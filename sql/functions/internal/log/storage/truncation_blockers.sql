-- truncation_blockers: describes the transactions and replication slots that keep a storage table from being truncated.
--
-- Arguments: _storage  its row of storage_tables, in state released.
-- Returns:   a comma-separated list; NULL if there are none.
-- Errors:    none.
-- Tables:    pg_locks, pg_stat_activity (read), and as old_snapshots().
CREATE OR REPLACE FUNCTION pgcursus_internal.truncation_blockers(_storage pgcursus_internal.storage_tables)
RETURNS text
LANGUAGE sql VOLATILE
AS $$
  SELECT string_agg(h.holder, ', ')
    FROM (SELECT old_snapshots(_storage.released_xid, _storage.released_at)
           UNION
          SELECT coalesce('pid ' || l.pid || ' (' || concat_ws(', ', a.usename, nullif(a.application_name, '')) || ')',
                          'a prepared transaction')
            FROM pg_locks l
            LEFT JOIN pg_stat_activity a USING (pid)
           WHERE l.virtualtransaction = ANY (lock_holders(format('record_batches_%s', _storage.table_number)::regclass)
                                             || lock_holders('batch_storage_guard'))) AS h (holder)
$$;
