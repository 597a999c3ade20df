-- store_heartbeat: records a heartbeat. The caller holds the member's row lock, at READ COMMITTED.
--
-- Tables:    member_heartbeats (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.store_heartbeat(_group_id bigint, _member text)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  UPDATE member_heartbeats b SET heartbeat_at = clock_timestamp()
   WHERE b.ctid = (SELECT l.row_id FROM last_heartbeat_row(_group_id, _member, _if_recent => true) l);
  IF NOT FOUND THEN
    UPDATE member_heartbeats b SET heartbeat_at = clock_timestamp()
     WHERE b.ctid = (SELECT l.row_id FROM last_heartbeat_row(_group_id, _member) l);
  END IF;
  IF NOT FOUND THEN
    INSERT INTO member_heartbeats (group_id, member_id, heartbeat_at) VALUES (_group_id, _member, clock_timestamp());
  END IF;
END
$$;
