-- reconcile_streams_member: moves a member of a locked streams group one step towards its target assignment.
--
-- Arguments: _active, _standby  the tasks that it reports as owned, for decode_streams_tasks(); NULL: not reported.
-- Returns:   as reconcile_member(), for active and standby tasks together.
-- Tables:    streams_standby_tasks, group_members (written), and as reconcile_member().
--
-- The members of a process share a state directory, so a task waits until no other member of the process runs it in
-- either role. A standby task that becomes active on the same member keeps running until then.
CREATE OR REPLACE FUNCTION pgcursus_internal.reconcile_streams_member(
  _g pgcursus_internal.group_definitions, _m pgcursus_internal.group_members, _active jsonb, _standby jsonb,
  OUT epoch bigint, OUT has_changed boolean)
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _process CONSTANT text[] := ARRAY(SELECT m.member_id FROM group_members m
                                     WHERE m.group_id = _g.group_id AND m.process_id = _m.process_id);
BEGIN
  UPDATE streams_standby_tasks t SET (is_owned, is_revoking) = (false, false)
   WHERE t.group_id = _g.group_id AND t.member_id = _m.member_id AND t.is_revoking AND _standby IS NOT NULL
     AND (t.source_id, t.partition) NOT IN (
       SELECT o.* FROM decode_streams_tasks(_g.group_id, _standby) d, unnest(d.sources, d.partitions) o);

  SELECT r.epoch, r.has_changed INTO epoch, has_changed
    FROM decode_streams_tasks(_g.group_id, _active) owned,
         (SELECT array_agg(t.source_id) AS sources, array_agg(t.partition) AS partitions
            FROM streams_standby_tasks t
           WHERE t.group_id = _g.group_id AND t.member_id = ANY (array_remove(_process, _m.member_id)) AND t.is_owned) withheld,
         reconcile_member(_g, _m, owned.sources, owned.partitions, withheld.sources, withheld.partitions) r;

  DELETE FROM streams_standby_tasks t
   WHERE t.group_id = _g.group_id AND t.member_id = _m.member_id AND NOT t.is_target
     AND (NOT t.is_owned OR (t.source_id, t.partition) IN (SELECT * FROM streams_member_tasks(_g.group_id, _m.member_id, 'active')));
  UPDATE streams_standby_tasks t SET is_revoking = true
   WHERE t.group_id = _g.group_id AND t.member_id = _m.member_id AND NOT t.is_target AND NOT t.is_revoking
     AND (t.source_id, t.partition) NOT IN (SELECT * FROM streams_member_tasks(_g.group_id, _m.member_id, 'target_active'));
  has_changed := has_changed OR FOUND;
  UPDATE streams_standby_tasks t SET is_owned = true
   WHERE t.group_id = _g.group_id AND t.member_id = _m.member_id AND NOT t.is_owned
     AND NOT EXISTS (SELECT FROM group_assignments a
                      WHERE (a.group_id, a.source_id, a.partition) = (t.group_id, t.source_id, t.partition)
                        AND a.owner = ANY (_process))
     AND NOT EXISTS (SELECT FROM streams_standby_tasks o
                      WHERE (o.group_id, o.source_id, o.partition) = (t.group_id, t.source_id, t.partition)
                        AND o.member_id = ANY (_process) AND o.is_owned);
  has_changed := has_changed OR FOUND;

  -- The rebalance timeout also covers standby tasks, because they can hold up an active one.
  UPDATE group_members m SET rebalancing_since = coalesce(_m.rebalancing_since, clock_timestamp())
   WHERE m.group_id = _g.group_id AND m.member_id = _m.member_id AND m.rebalancing_since IS NULL
     AND EXISTS (SELECT FROM streams_standby_tasks t WHERE t.group_id = m.group_id AND t.member_id = m.member_id AND t.is_revoking);
END
$$;
