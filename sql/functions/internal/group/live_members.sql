-- live_members: returns the members of a group, except those that have timed out but are not removed yet.
--
-- Tables:    group_members, group_definitions, member_heartbeats (read).
--
-- A member without a session timeout of its own counts as live, because only the brokers know the default. A
-- client of a classic group that has only received its member ID (KIP-394) has no protocols, and is not a member yet.
-- The members that have missed a rebalance deadline are those that classic_group_advance() removes.
CREATE OR REPLACE FUNCTION pgcursus_internal.live_members(_group_id bigint)
RETURNS SETOF pgcursus_internal.group_members
LANGUAGE sql STABLE ROWS 10
AS $$
  SELECT m.*
    FROM pgcursus_internal.group_members m
    JOIN pgcursus_internal.group_definitions g ON g.group_id = _group_id
   WHERE m.group_id = _group_id AND pgcursus_internal.is_member_expired(m, NULL) IS NOT TRUE
     AND (m.protocols IS NOT NULL OR g.selector <> 'members' OR g.group_type IS NOT NULL)
     AND CASE WHEN g.selector <> 'members' OR g.phase_deadline IS NULL OR g.phase_deadline > clock_timestamp() THEN true
              WHEN g.phase = 'joining' THEN m.instance_id IS NOT NULL OR m.joined_generation = g.generation + 1
              ELSE m.has_synced END
$$;
