-- drop_misplaced_standby_tasks: removes from the target assignment the standby tasks that assign_standby_tasks() must place again.
--
-- Arguments: _replicas  standbys per task; _quota  standbys per member.
-- Tables:    streams_standby_tasks (written), group_assignments, group_members (read).
--
-- With rack tags, all are placed again. Most return to their processes, which have their state.
CREATE OR REPLACE FUNCTION pgcursus_internal.drop_misplaced_standby_tasks(_s pgcursus_internal.streams_groups, _replicas int, _quota int)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  WITH distinct_processes AS (
    SELECT DISTINCT ON (t.source_id, t.partition, m.process_id) t.source_id, t.partition, t.member_id
      FROM streams_standby_tasks t
      JOIN group_members m USING (group_id, member_id)
      JOIN group_assignments a USING (group_id, source_id, partition)
      JOIN group_members active ON active.group_id = a.group_id AND active.member_id = a.target
     WHERE t.group_id = _s.group_id AND t.is_target AND m.process_id <> active.process_id AND _s.rack_tags = '{}'),
  ranked AS (
    SELECT d.*, row_number() OVER (PARTITION BY d.source_id, d.partition ORDER BY d.member_id) AS replica,
           row_number() OVER (PARTITION BY d.member_id ORDER BY d.partition, d.source_id) AS load
      FROM distinct_processes d)
  UPDATE streams_standby_tasks t SET is_target = false
   WHERE t.group_id = _s.group_id AND t.is_target
     AND (t.source_id, t.partition, t.member_id) NOT IN (
       SELECT r.source_id, r.partition, r.member_id FROM ranked r WHERE r.replica <= _replicas AND r.load <= _quota);
END
$$;
