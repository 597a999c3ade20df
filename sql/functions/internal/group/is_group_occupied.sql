-- is_group_occupied: removes the timed-out members of a locked group, and returns whether any members remain.
--
-- Tables:    as remove_expired_members() and rebalance_group().
CREATE OR REPLACE FUNCTION pgcursus_internal.is_group_occupied(_g pgcursus_internal.group_definitions)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  IF remove_expired_members(_g.group_id, NULL) > 0 THEN
    PERFORM rebalance_group(_g.name);
  END IF;
  RETURN EXISTS (SELECT FROM group_members m WHERE m.group_id = _g.group_id);
END
$$;
