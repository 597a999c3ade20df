-- session_snapshots: the other sessions and WAL senders whose snapshots or writes keep dead rows of this database.
--
-- Returns:   pid, role; description  the process and its role and application, for messages;
--            is_standby  a WAL sender, which reports the xmin of a standby that has hot_standby_feedback and no slot;
--            database, state, began_at  those of its transaction. The last two are NULL without pg_read_all_stats;
--            xmin_age  the age of its snapshot, in transactions; NULL if it has none, or is in another database;
--            xid_age   that of its transaction ID; NULL if it has not written.
-- Errors:    none.
-- Tables:    pg_stat_activity, pg_stat_progress_vacuum (read).
--
-- A transaction that has written counts in any database, because every new snapshot has its ID as xmin.
CREATE OR REPLACE FUNCTION pgcursus_internal.session_snapshots()
RETURNS TABLE (pid int, role text, description text, is_standby boolean, database text, state text, began_at timestamptz,
               xmin_age int, xid_age int)
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  PERFORM pg_stat_clear_snapshot();
  RETURN QUERY
  SELECT a.pid, a.usename::text, format('pid %s (%s)', a.pid, concat_ws(', ', a.usename, nullif(a.application_name, ''))),
         a.datid IS NULL, a.datname::text, a.state, a.xact_start, s.xmin_age, age(a.backend_xid)
    FROM pg_stat_activity a,
         LATERAL (SELECT CASE WHEN a.datid IS NULL OR a.datname = current_database() THEN age(a.backend_xmin) END) AS s (xmin_age)
   WHERE (s.xmin_age IS NOT NULL OR a.backend_xid IS NOT NULL)
     AND a.pid <> pg_backend_pid()
     AND a.usesysid IS NOT NULL  -- not autovacuum
     AND a.pid NOT IN (SELECT v.pid FROM pg_stat_progress_vacuum v);
END
$$;
