-- consumer_group_downgrade: converts a locked consumer group to a classic group if it has only classic members left.
--
-- Returns:   whether it did. The caller then starts a rebalance.
-- Tables:    group_definitions, group_members, group_assignments (written).
--
-- Members keep their epochs until that rebalance completes, so they can commit before they rejoin.
CREATE OR REPLACE FUNCTION pgcursus_internal.consumer_group_downgrade(_g pgcursus_internal.group_definitions)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  IF (SELECT bool_and(m.protocols IS NOT NULL) FROM group_members m WHERE m.group_id = _g.group_id) IS NOT TRUE THEN
    RETURN false;
  END IF;
  UPDATE group_members m
     SET (assignment, has_synced, joined_generation, rebalancing_since) =
         (encode_classic_assignment(m.group_id, m.member_id), true, _g.generation, NULL)
   WHERE m.group_id = _g.group_id;
  DELETE FROM group_assignments a WHERE a.group_id = _g.group_id;
  UPDATE group_definitions g
     SET (group_type, member_format, phase, protocol) =
         (NULL, 'classic', 'stable', classic_group_select_protocol(g.group_id, NULL))
   WHERE g.name = _g.name;
  RETURN true;
END
$$;
