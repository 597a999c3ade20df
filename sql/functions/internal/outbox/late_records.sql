-- late_records: what was staged by transactions that have committed since a snapshot.
--
-- Arguments: _seen      the snapshot;
--            _position  leaves out what has a greater id.
-- Returns:   id, log and partition of each record, and its bytes.
-- Errors:    none.
-- Tables:    staged_records (read).
--
-- Touches neither what is older nor what is not committed, so the cost is that of what is new, whatever long
-- transactions and snapshots there are. The calling transaction's own records are among them.
CREATE OR REPLACE FUNCTION pgcursus.late_records(_seen pg_snapshot, _position bigint)
RETURNS TABLE (id bigint, log_id bigint, partition int, byte_count int)
LANGUAGE sql STABLE
AS $$
  -- "+ 0", as the index on id could only find what was deleted long ago.
  SELECT s.id, s.log_id, s.partition, s.byte_count
    FROM pgcursus.staged_records s
   WHERE s.xid >= pg_snapshot_xmax(_seen) AND s.xid < pg_snapshot_xmax(pg_current_snapshot())
     AND s.id + 0 <= _position AND NOT s.is_held
   UNION ALL
  SELECT s.id, s.log_id, s.partition, s.byte_count
    FROM pgcursus.staged_records s
   WHERE s.xid = ANY (ARRAY(SELECT x FROM pg_snapshot_xip(_seen) x
                             WHERE pg_visible_in_snapshot(x, pg_current_snapshot())))
     AND s.id + 0 <= _position AND NOT s.is_held
   UNION ALL
  SELECT s.id, s.log_id, s.partition, s.byte_count
    FROM pgcursus.staged_records s
   WHERE s.xid = pg_current_xact_id_if_assigned()
     AND pg_current_xact_id_if_assigned() >= pg_snapshot_xmax(pg_current_snapshot())
     AND s.id + 0 <= _position AND NOT s.is_held
$$;
