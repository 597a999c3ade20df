-- is_member_reconciled: tests whether a member has the group's epoch and owns exactly its target assignment.
--
-- Tables:    group_assignments, streams_standby_tasks (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.is_member_reconciled(_g pgcursus_internal.group_definitions, _m pgcursus_internal.group_members)
RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  RETURN _m.member_epoch = _g.generation
     AND NOT EXISTS (SELECT FROM group_assignments a
                      WHERE a.group_id = _g.group_id AND (a.owner = _m.member_id OR a.target = _m.member_id)
                        AND (a.is_revoking OR a.owner IS DISTINCT FROM a.target))
     AND NOT EXISTS (SELECT FROM streams_standby_tasks t
                      WHERE t.group_id = _g.group_id AND t.member_id = _m.member_id
                        AND (t.is_revoking OR t.is_owned <> t.is_target));
END
$$;
