-- reconcile_member: moves a member of a locked group one step towards its target assignment (KIP-848).
--
-- Arguments: _sources, _partitions  the partitions that the member reports as owned; NULL: not reported;
--            _withheld_sources, _withheld_partitions  partitions that it may not receive yet, even without an owner.
-- Returns:   epoch        its member epoch;
--            has_changed  whether its assignment (the rows that it owns and is not revoking) has changed.
-- Tables:    group_assignments, group_members (written).
--
-- A member first revokes the partitions outside its target, and keeps its epoch until it reports that. It then moves to
-- the assignment epoch, and receives each partition of its target once that has no owner.
CREATE OR REPLACE FUNCTION pgcursus_internal.reconcile_member(
  _g pgcursus_internal.group_definitions, _m pgcursus_internal.group_members, _sources bigint[], _partitions int[],
  _withheld_sources bigint[] DEFAULT NULL, _withheld_partitions int[] DEFAULT NULL,
  OUT epoch bigint, OUT has_changed boolean)
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _holds_revoked boolean;  -- it still owns a partition that it has been told to revoke
  _holds_surplus boolean;  -- it still owns a partition outside its target
BEGIN
  epoch := _m.member_epoch;
  has_changed := false;
  SELECT bool_or(a.is_revoking), count(*) > 0 INTO _holds_revoked, _holds_surplus
    FROM group_assignments a
   WHERE a.group_id = _g.group_id AND a.owner = _m.member_id AND (a.is_revoking OR a.target IS DISTINCT FROM a.owner)
     AND (_sources IS NULL OR (a.source_id, a.partition) IN (SELECT * FROM unnest(_sources, _partitions)));
  IF _holds_revoked THEN
    RETURN;
  END IF;
  UPDATE group_assignments a SET (owner, owner_epoch, is_revoking) = (NULL, NULL, false)
   WHERE a.group_id = _g.group_id AND a.owner = _m.member_id AND a.is_revoking;
  UPDATE group_assignments a SET owner = CASE WHEN _holds_surplus THEN a.owner END, is_revoking = _holds_surplus
   WHERE a.group_id = _g.group_id AND a.owner = _m.member_id AND a.target IS DISTINCT FROM a.owner;
  has_changed := FOUND;
  IF _holds_surplus THEN
    UPDATE group_members m SET rebalancing_since = clock_timestamp()
     WHERE m.group_id = _g.group_id AND m.member_id = _m.member_id;
    RETURN;
  END IF;

  epoch := _g.assignment_epoch;
  UPDATE group_assignments a SET (owner, owner_epoch, is_revoking) = (a.target, epoch, false)
   WHERE a.group_id = _g.group_id AND a.target = _m.member_id AND a.owner IS NULL
     AND (a.source_id, a.partition) NOT IN (SELECT * FROM unnest(_withheld_sources, _withheld_partitions));
  has_changed := has_changed OR FOUND;
  UPDATE group_members m
     SET previous_epoch = CASE WHEN m.member_epoch = epoch THEN m.previous_epoch ELSE m.member_epoch END,
         member_epoch = epoch, rebalancing_since = NULL
   WHERE m.group_id = _g.group_id AND m.member_id = _m.member_id
     AND (m.member_epoch <> epoch OR m.rebalancing_since IS NOT NULL);
END
$$;
