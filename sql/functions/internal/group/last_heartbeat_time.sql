-- last_heartbeat_time: returns the time of a member's last heartbeat or rebalance request.
--
-- Tables:    member_heartbeats (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.last_heartbeat_time(_m pgcursus_internal.group_members)
RETURNS timestamptz
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _beat_at timestamptz;
BEGIN
  SELECT b.heartbeat_at INTO _beat_at FROM last_heartbeat_row(_m.group_id, _m.member_id, _if_recent => true) b;
  IF NOT FOUND THEN
    SELECT b.heartbeat_at INTO _beat_at FROM last_heartbeat_row(_m.group_id, _m.member_id) b;
  END IF;
  RETURN greatest(_m.last_heartbeat, _beat_at);
END
$$;
