-- live_members: returns the members of a group, except those that have timed out but are not removed yet.
--
-- Tables:    group_members, group_definitions, member_heartbeats (read).
--
-- A member without a session timeout of its own counts as live, because only the brokers know the default. A
-- client of a classic group that has only received its member ID (KIP-394) has no protocols, and is not a member yet.
CREATE OR REPLACE FUNCTION pgcursus_internal.live_members(_group_id bigint)
RETURNS SETOF pgcursus_internal.group_members
LANGUAGE sql STABLE ROWS 10
AS $$
  SELECT m.*
    FROM pgcursus_internal.group_members m
   WHERE m.group_id = _group_id AND pgcursus_internal.is_member_expired(m, NULL) IS NOT TRUE
     AND (m.protocols IS NOT NULL
          OR NOT EXISTS (SELECT FROM pgcursus_internal.group_definitions g
                          WHERE g.group_id = _group_id AND g.selector = 'members' AND g.group_type IS NULL))
$$;
