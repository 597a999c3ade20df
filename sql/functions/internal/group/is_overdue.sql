-- is_overdue: tests whether a member's session has timed out; NULL while expiry is suspended.
--
-- Arguments: _before  overdue_before() of the default session timeout.
-- Tables:    member_heartbeats (read).
CREATE OR REPLACE FUNCTION pgcursus.is_overdue(_m pgcursus.group_members, _before timestamptz)
RETURNS boolean
LANGUAGE sql VOLATILE
AS $$
  SELECT pgcursus.last_heard(_m) < CASE WHEN _m.session_timeout_ms IS NULL THEN _before
                                        ELSE pgcursus.overdue_before(_m.session_timeout_ms) END
$$;
