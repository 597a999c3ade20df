-- classic_group_advance: advances the rebalance of a locked classic group and returns its row.
--
-- Tables:    group_definitions, group_members (written).
--
-- The join phase ends when all members have joined or the rebalance timeout expires. Members that missed it are
-- removed, but static members (KIP-345) stay until their session times out. Members that miss the sync deadline are
-- removed and the others rejoin. The first request after a deadline performs the transition, in lock_group().
CREATE OR REPLACE FUNCTION pgcursus_internal.classic_group_advance(_g pgcursus_internal.group_definitions)
RETURNS pgcursus_internal.group_definitions
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _is_late boolean := clock_timestamp() >= _g.phase_deadline;
  _joined  bigint;
  _absent  bigint;
BEGIN
  IF _g.phase = 'joining' THEN
    SELECT count(*) FILTER (WHERE m.joined_generation = _g.generation + 1),
           count(*) FILTER (WHERE m.joined_generation IS DISTINCT FROM _g.generation + 1)
      INTO _joined, _absent
      FROM group_members m
     WHERE m.group_id = _g.group_id;
    IF _joined + _absent = 0 THEN
      RETURN classic_group_set_empty(_g);
    ELSIF NOT _is_late AND (_absent > 0 OR _g.emptied_at IS NOT NULL) THEN
      RETURN _g;
    END IF;
    DELETE FROM group_members m
     WHERE m.group_id = _g.group_id AND m.instance_id IS NULL
       AND m.joined_generation IS DISTINCT FROM _g.generation + 1;
    IF _joined > 0 THEN
      RETURN classic_group_complete_join(_g);
    ELSIF EXISTS (SELECT FROM group_members m WHERE m.group_id = _g.group_id) THEN
      RETURN classic_group_begin_join(_g, NULL);
    END IF;
    RETURN classic_group_set_empty(_g);
  ELSIF _g.phase = 'syncing' AND _is_late THEN
    DELETE FROM group_members m WHERE m.group_id = _g.group_id AND NOT m.has_synced;
    IF EXISTS (SELECT FROM group_members m WHERE m.group_id = _g.group_id) THEN
      RETURN classic_group_begin_join(_g, NULL);
    END IF;
    RETURN classic_group_set_empty(_g);
  ELSIF _g.phase IS NOT NULL AND NOT EXISTS (SELECT FROM group_members m WHERE m.group_id = _g.group_id) THEN
    RETURN classic_group_set_empty(_g);
  END IF;
  RETURN _g;
END
$$;
