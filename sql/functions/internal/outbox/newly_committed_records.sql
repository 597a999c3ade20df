-- newly_committed_records: the outbox records of transactions that have committed since a snapshot, unless they are held.
--
-- Arguments: _seen  the snapshot.
-- Returns:   the id of each record, and when it was published.
-- Errors:    none.
-- Tables:    outbox_records (read).
--
-- It reads neither older nor uncommitted rows, so long transactions and old snapshots do not add to its cost. The
-- result includes the calling transaction's own records.
CREATE OR REPLACE FUNCTION pgcursus_internal.newly_committed_records(_seen pg_snapshot)
RETURNS TABLE (id bigint, staged_at timestamptz)
LANGUAGE sql STABLE
AS $$
  SELECT s.id, s.staged_at
    FROM pgcursus_internal.outbox_records s
   WHERE s.xid >= pg_snapshot_xmax(_seen) AND s.xid < pg_snapshot_xmax(pg_current_snapshot()) AND NOT s.is_held
   UNION ALL
  SELECT s.id, s.staged_at
    FROM pgcursus_internal.outbox_records s
   WHERE s.xid = ANY (ARRAY(SELECT x FROM (SELECT pg_snapshot_xip(_seen)) AS o (x)
                             WHERE pg_visible_in_snapshot(x, pg_current_snapshot()))
                      || CASE WHEN pg_current_xact_id_if_assigned() >= pg_snapshot_xmax(pg_current_snapshot())
                              THEN pg_current_xact_id_if_assigned() END)
     AND NOT s.is_held
$$;
