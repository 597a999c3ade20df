-- group_state: returns a group's state: empty, joining, syncing or stable.
--
-- Tables:    group_members (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.group_state(_g pgcursus_internal.group_definitions)
RETURNS text
LANGUAGE sql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT CASE WHEN EXISTS (SELECT FROM group_members m WHERE m.group_id = _g.group_id) THEN coalesce(_g.phase, 'stable')
              ELSE 'empty' END
$$;
