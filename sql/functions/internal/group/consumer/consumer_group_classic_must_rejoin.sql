-- consumer_group_classic_must_rejoin: tests whether a classic member of a consumer group can make progress by rejoining.
--
-- Tables:    group_members (written), group_assignments (read).
--
-- If so, its rebalance timeout starts. A member that waits for partitions rejoins only when all of them are free,
-- because an eager member stops consuming at each rejoin.
CREATE OR REPLACE FUNCTION pgcursus_internal.consumer_group_classic_must_rejoin(_g pgcursus_internal.group_definitions, _m pgcursus_internal.group_members)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  IF _m.member_epoch = _g.generation AND _m.rebalancing_since IS NULL
     AND (SELECT bool_and(a.owner IS NULL)
            FROM group_assignments a
           WHERE a.group_id = _g.group_id AND a.target = _m.member_id AND a.owner IS DISTINCT FROM a.target) IS NOT TRUE THEN
    RETURN false;
  END IF;
  UPDATE group_members m SET rebalancing_since = clock_timestamp()
   WHERE m.group_id = _g.group_id AND m.member_id = _m.member_id AND m.rebalancing_since IS NULL;
  RETURN true;
END
$$;
