-- store_relay_position: replaces the last row of outbox_progress.
--
-- Arguments: _position  the changed result of relay_position(). The caller holds the relay's advisory lock.
-- Tables:    outbox_progress (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.store_relay_position(_position pgcursus_internal.outbox_progress)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  WITH replaced AS (
    DELETE FROM outbox_progress p WHERE p.id = _position.id
  )
  INSERT INTO outbox_progress (server_started_at, seen, position, backlog_since, holds)
  VALUES (pg_postmaster_start_time(), _position.seen, _position.position, _position.backlog_since, _position.holds);
END
$$;
