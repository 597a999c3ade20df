-- classic_group_rebalance: starts or advances the rebalance of a locked classic group that has lost members.
--
-- Tables:    group_definitions, group_members (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.classic_group_rebalance(_g pgcursus_internal.group_definitions)
RETURNS pgcursus_internal.group_definitions
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  IF _g.phase IN ('syncing', 'stable') AND EXISTS (SELECT FROM group_members m WHERE m.group_id = _g.group_id) THEN
    _g := classic_group_begin_join(_g, NULL);
  END IF;
  RETURN classic_group_advance(_g);
END
$$;
