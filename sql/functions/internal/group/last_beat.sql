-- last_beat: a member's row in member_beats.
--
-- Arguments: _group_id, _member;
--            _if_recent  only when it is some seconds old at most, as it nearly always is.
-- Returns:   its time and its place in the table; no row before the first heartbeat.
-- Errors:    none.
-- Tables:    member_beats (read).
--
-- Backwards, so that it meets no old version in the table. But of a page of the index PostgreSQL reads all entries that
-- match, and under an old snapshot these are hundreds: so callers try _if_recent first. Without settings, so that
-- PostgreSQL puts the query in place of the call.
CREATE OR REPLACE FUNCTION pgcursus.last_beat(_group_id bigint, _member text, _if_recent boolean DEFAULT false)
RETURNS TABLE (beat_at timestamptz, place tid)
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT b.beat_at, b.ctid
    FROM pgcursus.member_beats b
   WHERE b.group_id = _group_id AND b.member_id = _member AND (NOT _if_recent OR b.beat_at > now() - interval '15 s')
   ORDER BY b.beat_at DESC
   LIMIT 1
$$;
