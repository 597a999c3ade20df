-- classic_group_complete_join: ends the join phase of a locked classic group and starts the sync phase of the new generation.
--
-- Tables:    group_definitions, group_members (written).
--
-- At least one member must have joined. The leader is kept if it has rejoined; otherwise the oldest member leads.
CREATE OR REPLACE FUNCTION pgcursus_internal.classic_group_complete_join(_g pgcursus_internal.group_definitions)
RETURNS pgcursus_internal.group_definitions
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _leader  text;
  _wait_ms int;
BEGIN
  SELECT m.member_id INTO _leader
    FROM group_members m
   WHERE m.group_id = _g.group_id AND m.joined_generation = _g.generation + 1
   ORDER BY m.member_id IS NOT DISTINCT FROM _g.leader_id DESC, m.joined_at, m.member_id
   LIMIT 1;
  UPDATE group_members m SET (assignment, has_synced, member_epoch) = (NULL, false, NULL) WHERE m.group_id = _g.group_id;
  SELECT max(m.rebalance_timeout_ms) INTO _wait_ms FROM group_members m WHERE m.group_id = _g.group_id;
  UPDATE group_definitions g
     SET (generation, phase, phase_deadline, emptied_at, leader_id, protocol, last_rebalance) =
         (g.generation + 1, 'syncing', clock_timestamp() + make_interval(secs => _wait_ms / 1000.0), NULL, _leader,
          classic_group_select_protocol(_g.group_id, _leader), clock_timestamp())
   WHERE g.name = _g.name
  RETURNING g.* INTO STRICT _g;
  PERFORM notify_brokers('control', 'group ' || _g.name);
  RETURN _g;
END
$$;
