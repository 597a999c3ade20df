-- is_overdue: whether a member has been silent for too long.
--
-- Arguments: _m  the member; _before  what overdue_before() says of those without a timeout of their own.
-- Returns:   that; NULL while nobody is to be removed.
-- Errors:    none.
-- Tables:    member_beats (read).
CREATE OR REPLACE FUNCTION pgcursus.is_overdue(_m pgcursus.group_members, _before timestamptz)
RETURNS boolean
LANGUAGE sql VOLATILE
AS $$
  SELECT pgcursus.last_heard(_m) < CASE WHEN _m.session_timeout_ms IS NULL THEN _before
                                        ELSE pgcursus.overdue_before(_m.session_timeout_ms) END
$$;
