-- streams_member_tasks: returns the tasks of a member.
--
-- Arguments: _role  active or standby: its current assignment; target_active or target_standby.
-- Tables:    group_assignments, streams_standby_tasks (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.streams_member_tasks(_group_id bigint, _member text, _role text)
RETURNS TABLE (source_id bigint, partition int)
LANGUAGE sql STABLE
AS $$
  SELECT a.source_id, a.partition FROM pgcursus_internal.group_assignments a
   WHERE _role = 'active' AND a.group_id = _group_id AND a.owner = _member AND NOT a.is_revoking
   UNION ALL
  SELECT a.source_id, a.partition FROM pgcursus_internal.group_assignments a
   WHERE _role = 'target_active' AND a.group_id = _group_id AND a.target = _member
   UNION ALL
  SELECT t.source_id, t.partition FROM pgcursus_internal.streams_standby_tasks t
   WHERE t.group_id = _group_id AND t.member_id = _member
     AND CASE _role WHEN 'standby' THEN t.is_owned AND NOT t.is_revoking WHEN 'target_standby' THEN t.is_target END
$$;
