-- relay_position: the position from which the outbox relay continues.
--
-- Arguments: none.
-- Returns:   the last row of outbox_progress. Records that are visible in `seen` and have an id up to `position` have
--            been relayed.
-- Errors:    none.
-- Tables:    outbox_progress (read).
--
-- Transaction ids are comparable only within one history of one cluster, and a clone has the same system identifier as
-- its original. A stored snapshot is therefore used only if this server took it since it last started. Otherwise the
-- position is 0, and the relay reads every outbox record in id order, whatever its transaction id.
--
-- The table is written only when records are moved. A session that has polled since then has a newer snapshot.
CREATE OR REPLACE FUNCTION pgcursus_internal.relay_position()
RETURNS pgcursus_internal.outbox_progress
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _seen pg_snapshot := nullif(current_setting('pgcursus.outbox_snapshot', true), '')::pg_snapshot;
  _from outbox_progress;
BEGIN
  SELECT p.* INTO _from FROM outbox_progress p ORDER BY p.id DESC LIMIT 1;
  IF _from.server_started_at IS DISTINCT FROM pg_postmaster_start_time()
     OR pg_snapshot_xmax(_from.seen) > pg_snapshot_xmax(pg_current_snapshot()) THEN
    SELECT pg_postmaster_start_time(), pg_current_snapshot(), 0::bigint INTO _from.server_started_at, _from.seen, _from.position;
  ELSIF _from.position = 9223372036854775807 AND pg_snapshot_xmax(_seen) > pg_snapshot_xmax(_from.seen) THEN
    _from.seen := _seen;
  END IF;
  RETURN _from;
END
$$;
