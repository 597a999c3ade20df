-- old_snapshots: the sessions, standbys and replication slots whose snapshots may predate a point in time.
--
-- Arguments: _before_xid, _before_time  a transaction ID (xid8) and the time at that point.
-- Returns:   a description of each, for the log.
-- Errors:    none.
-- Tables:    pg_replication_slots (read), and as session_snapshots().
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
  RETURN QUERY
  SELECT s.description
    FROM session_snapshots() s
   WHERE _xid - s.xmin_age < _before_xid
     AND (s.is_standby OR (s.began_at > _before_time AND s.xmin_age <= _current_age) IS NOT TRUE)
   UNION ALL
  SELECT format('replication slot "%s"', r.slot_name)
    FROM pg_replication_slots r
   WHERE _xid - age(r.xmin) < _before_xid;
END
$$;
