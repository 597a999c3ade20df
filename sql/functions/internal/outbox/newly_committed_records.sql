-- newly_committed_records: the outbox records of transactions that have committed since a snapshot.
--
-- Arguments: _seen  the snapshot; _position  the greatest id to return.
-- Returns:   id, log and partition of each record, and its bytes.
-- Errors:    none.
-- Tables:    outbox_records (read).
--
-- It reads neither older nor uncommitted rows, so long transactions and old snapshots do not add to its cost. The
-- result includes the calling transaction's own records.
CREATE OR REPLACE FUNCTION pgcursus_internal.newly_committed_records(_seen pg_snapshot, _position bigint)
RETURNS TABLE (id bigint, log_id bigint, partition int, byte_count int)
LANGUAGE sql STABLE
AS $$
  -- "+ 0" avoids the index on id, which is full of dead entries in this range.
  SELECT s.id, s.log_id, s.partition, s.byte_count
    FROM pgcursus_internal.outbox_records s
   WHERE s.xid >= pg_snapshot_xmax(_seen) AND s.xid < pg_snapshot_xmax(pg_current_snapshot())
     AND s.id + 0 <= _position AND NOT s.is_held
   UNION ALL
  SELECT s.id, s.log_id, s.partition, s.byte_count
    FROM pgcursus_internal.outbox_records s
   WHERE s.xid = ANY (ARRAY(SELECT x FROM pg_snapshot_xip(_seen) x
                             WHERE pg_visible_in_snapshot(x, pg_current_snapshot())))
     AND s.id + 0 <= _position AND NOT s.is_held
   UNION ALL
  SELECT s.id, s.log_id, s.partition, s.byte_count
    FROM pgcursus_internal.outbox_records s
   WHERE s.xid = pg_current_xact_id_if_assigned()
     AND pg_current_xact_id_if_assigned() >= pg_snapshot_xmax(pg_current_snapshot())
     AND s.id + 0 <= _position AND NOT s.is_held
$$;
