-- depart_member: handles a heartbeat with a negative epoch in a locked group.
--
-- Arguments: _epoch  -1: the member leaves; -2: a static member will return, and keeps its assignment until its session
--              times out.
-- Tables:    group_members, group_assignments (written), and as rebalance_group().
CREATE OR REPLACE FUNCTION pgcursus_internal.depart_member(
  _g pgcursus_internal.group_definitions, _m pgcursus_internal.group_members, _epoch bigint)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  IF _epoch = -1 OR _m.instance_id IS NULL THEN
    DELETE FROM group_members m WHERE m.group_id = _g.group_id AND m.member_id = _m.member_id;
    PERFORM rebalance_group(_g.name);
    RETURN;
  END IF;
  UPDATE group_members m SET (member_epoch, rebalancing_since, last_heartbeat) = (-2, NULL, clock_timestamp())
   WHERE m.group_id = _g.group_id AND m.member_id = _m.member_id;
  UPDATE group_assignments a
     SET (owner, owner_epoch, is_revoking) = (CASE WHEN NOT a.is_revoking THEN a.owner END, 0, false)
   WHERE a.group_id = _g.group_id AND a.owner = _m.member_id;
  PERFORM notify_brokers('control', 'group ' || _g.name);
END
$$;
