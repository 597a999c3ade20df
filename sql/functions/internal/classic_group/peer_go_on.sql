-- peer_go_on: starts or advances the rebalance of a locked classic group that has lost members.
--
-- Tables:    group_definitions, group_members (written).
CREATE OR REPLACE FUNCTION pgcursus.peer_go_on(_g pgcursus.group_definitions)
RETURNS pgcursus.group_definitions
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  IF _g.phase IN ('syncing', 'stable') AND EXISTS (SELECT FROM group_members m WHERE m.group_id = _g.group_id) THEN
    _g := peer_begin(_g, NULL);
  END IF;
  RETURN peer_advance(_g);
END
$$;
