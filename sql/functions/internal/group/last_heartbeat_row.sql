-- last_heartbeat_row: returns the time and ctid of a member's last heartbeat row, if any.
--
-- Arguments: _if_recent  consider only the last 15 seconds.
-- Tables:    member_heartbeats (read).
--
-- The backward scan avoids dead heap tuples, but PostgreSQL still reads all matching entries of an index page, and an
-- old snapshot can keep hundreds of them. Callers therefore try _if_recent first. There is no SET clause, so that it
-- can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.last_heartbeat_row(_group_id bigint, _member text, _if_recent boolean DEFAULT false)
RETURNS TABLE (heartbeat_at timestamptz, row_id tid)
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT b.heartbeat_at, b.ctid
    FROM pgcursus_internal.member_heartbeats b
   WHERE b.group_id = _group_id AND b.member_id = _member AND (NOT _if_recent OR b.heartbeat_at > now() - interval '15 s')
   ORDER BY b.heartbeat_at DESC
   LIMIT 1
$$;
