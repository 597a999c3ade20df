-- peer_wait: for how long a member that waits may be left alone.
--
-- Arguments: _g  the group; _m  the member.
-- Returns:   milliseconds: to the end of the phase, and in time for its session, which asking again keeps alive.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus.peer_wait(_g pgcursus.group_definitions, _m pgcursus.group_members)
RETURNS int
LANGUAGE sql STABLE
AS $$
  SELECT greatest(1, least(_m.session_timeout_ms / 3,
                           ceil(extract(epoch FROM _g.phase_deadline - clock_timestamp()) * 1000)))::int
$$;
