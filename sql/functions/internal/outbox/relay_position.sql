-- relay_position: the position from which the outbox relay continues.
--
-- Arguments: none.
-- Returns:   the last row of outbox_progress.
-- Errors:    none.
-- Tables:    outbox_progress, outbox_records, skipped_outbox_records (read).
--
-- Transaction ids are comparable only within one history of one cluster, and a clone has the same system identifier as
-- its original. A stored snapshot is therefore used only if this server took it since it last started. Otherwise the
-- whole outbox is a backlog, which the relay reads in id order, whatever the transaction ids are.
CREATE OR REPLACE FUNCTION pgcursus_internal.relay_position()
RETURNS pgcursus_internal.outbox_progress
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _from outbox_progress;
BEGIN
  SELECT p.* INTO _from FROM outbox_progress p ORDER BY p.id DESC LIMIT 1;
  IF _from.server_started_at IS DISTINCT FROM pg_postmaster_start_time()
     OR pg_snapshot_xmax(_from.seen) > pg_snapshot_xmax(pg_current_snapshot()) THEN
    _from.seen := pg_current_snapshot();
    _from.position := 0;
    _from.backlog_since := '1:1:';  -- no transaction is visible in it
    _from.holds := merge_holds(ARRAY(
      SELECT ROW(s.log_id, s.partition, s.id)::outbox_hold FROM outbox_records s WHERE s.is_held
       UNION ALL
      SELECT ROW(s.log_id, s.partition, s.id)::outbox_hold FROM skipped_outbox_records s));
  END IF;
  RETURN _from;
END
$$;
