-- old_snapshots: the sessions, standbys and replication slots whose snapshots may predate a point in time.
--
-- Arguments: _before_xid, _before_time  a transaction ID (xid8) and the time at that point.
-- Returns:   a description of each, for the log.
-- Errors:    none.
-- Tables:    pg_stat_activity, pg_stat_progress_vacuum, pg_replication_slots (read).
--
-- The rule is that of VACUUM: an xmin below _before_xid counts. A standby with hot_standby_feedback reports its xmin
-- through its WAL sender or its slot. There is one exception. A long write transaction, in any database, gives every
-- new snapshot its id as xmin; so a session does not count if it started after _before_time and has the current xmin.
-- Without pg_read_all_stats the start is unknown, and the session counts.
CREATE OR REPLACE FUNCTION pgcursus_internal.old_snapshots(_before_xid bigint, _before_time timestamptz)
RETURNS SETOF text
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  -- age() counts from the id of this transaction.
  _xid         CONSTANT bigint := pg_current_xact_id()::text::bigint;
  _current_age CONSTANT int := age(pg_snapshot_xmin(pg_current_snapshot())::xid);
BEGIN
  PERFORM pg_stat_clear_snapshot();
  RETURN QUERY
  SELECT format('pid %s (%s)', a.pid, concat_ws(', ', a.usename, nullif(a.application_name, '')))
    FROM pg_stat_activity a
   WHERE _xid - age(a.backend_xmin) < _before_xid
     AND a.pid <> pg_backend_pid()
     AND a.usesysid IS NOT NULL  -- not autovacuum
     AND a.pid NOT IN (SELECT v.pid FROM pg_stat_progress_vacuum v)
     AND (a.datid IS NULL  -- a WAL sender
          OR a.datname = current_database()
             AND (a.xact_start > _before_time AND age(a.backend_xmin) <= _current_age) IS NOT TRUE)
   UNION ALL
  SELECT format('replication slot "%s"', r.slot_name)
    FROM pg_replication_slots r
   WHERE _xid - age(r.xmin) < _before_xid;
END
$$;
