-- last_beat: a member's row in member_beats.
--
-- Arguments: _group_id, _member.
-- Returns:   its time; no row before the first heartbeat.
-- Errors:    none.
-- Tables:    member_beats (read).
--
-- Backwards, so that it meets no old version. Without settings, so that PostgreSQL puts the query in place of the call.
CREATE OR REPLACE FUNCTION pgcursus.last_beat(_group_id bigint, _member text)
RETURNS TABLE (beat_at timestamptz)
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT b.beat_at
    FROM pgcursus.member_beats b
   WHERE b.group_id = _group_id AND b.member_id = _member
   ORDER BY b.beat_at DESC
   LIMIT 1
$$;
