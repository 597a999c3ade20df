-- group_state: returns a group's state: empty, stable, joining or syncing (classic groups), assigning, reconciling,
-- or not_ready (streams groups).
--
-- Tables:    group_members, group_assignments, streams_groups (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.group_state(_g pgcursus_internal.group_definitions)
RETURNS text
LANGUAGE sql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT CASE WHEN NOT EXISTS (SELECT FROM live_members(_g.group_id)) THEN 'empty'
              WHEN _g.group_type IS NULL THEN coalesce(_g.phase, 'stable')
              WHEN _g.group_type = 'streams'
               AND EXISTS (SELECT FROM streams_groups s WHERE s.group_id = _g.group_id AND s.status IS NOT NULL) THEN 'not_ready'
              WHEN _g.assignment_epoch < _g.generation THEN 'assigning'
              WHEN EXISTS (SELECT FROM group_members m WHERE m.group_id = _g.group_id AND NOT is_member_reconciled(_g, m))
                THEN 'reconciling'
              ELSE 'stable' END
$$;
