-- assign_active_tasks: chooses the target member of each active task of a locked streams group.
--
-- Tables:    group_assignments (written), group_members, streams_subtopologies (read), and as streams_local_state().
--
-- The members' numbers of tasks differ by at most one. Within that, a task stays where it is, or else goes to a process
-- that has its state. Tasks are kept and dealt in an order that spreads each subtopology over the members.
CREATE OR REPLACE FUNCTION pgcursus_internal.assign_active_tasks(_group_id bigint)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _members   text[];
  _processes text[];
  _room      int[];  -- how many more tasks each member takes
  _task      record;
  _chosen    int;
BEGIN
  UPDATE group_assignments a SET target = NULL
    FROM streams_subtopologies s
   WHERE a.group_id = _group_id AND s.group_id = _group_id AND s.source_id = a.source_id AND a.partition >= s.task_count;
  DELETE FROM group_assignments a WHERE a.group_id = _group_id AND a.target IS NULL AND a.owner IS NULL;
  INSERT INTO group_assignments (group_id, source_id, partition)
  SELECT _group_id, s.source_id, generate_series(0, s.task_count - 1) FROM streams_subtopologies s WHERE s.group_id = _group_id
      ON CONFLICT DO NOTHING;

  -- The larger quotas go to the members with the most tasks, and then to those with the state of unassigned ones.
  SELECT array_agg(q.member_id ORDER BY q.rank), array_agg(q.process_id ORDER BY q.rank),
         array_agg(((total.tasks + q.members - q.rank) / q.members - q.tasks)::int ORDER BY q.rank)
    INTO _members, _processes, _room
    FROM (SELECT m.member_id, m.process_id, held.tasks, count(*) OVER () AS members,
                 row_number() OVER (ORDER BY held.tasks DESC, warm.process_id IS NULL, m.thread, m.member_id) AS rank
            FROM (SELECT x.member_id, x.process_id, row_number() OVER (PARTITION BY x.process_id ORDER BY x.member_id) AS thread
                    FROM group_members x WHERE x.group_id = _group_id) m
            LEFT JOIN (SELECT DISTINCT l.process_id
                         FROM streams_local_state(_group_id) l JOIN group_assignments a USING (source_id, partition)
                        WHERE a.group_id = _group_id AND a.target IS NULL) warm USING (process_id),
                 LATERAL (SELECT count(*) FROM group_assignments a
                           WHERE a.group_id = _group_id AND a.target = m.member_id) AS held (tasks)) q,
         (SELECT sum(s.task_count) FROM streams_subtopologies s WHERE s.group_id = _group_id) AS total (tasks);
  UPDATE group_assignments a SET target = NULL
    FROM (SELECT t.*, row_number() OVER (PARTITION BY t.target ORDER BY t.nth DESC, t.source_id DESC) AS rank
            FROM (SELECT x.source_id, x.partition, x.target,
                         row_number() OVER (PARTITION BY x.target, x.source_id ORDER BY x.partition) AS nth
                    FROM group_assignments x WHERE x.group_id = _group_id) t) surplus
    JOIN unnest(_members, _room) AS m (member_id, room) ON m.member_id = surplus.target AND surplus.rank <= -m.room
   WHERE a.group_id = _group_id AND a.source_id = surplus.source_id AND a.partition = surplus.partition;

  FOR _task IN
    SELECT a.source_id, a.partition, array_agg(l.process_id ORDER BY l.position DESC) AS processes
      FROM group_assignments a
      JOIN streams_subtopologies s USING (group_id, source_id)
      JOIN streams_local_state(_group_id) l USING (source_id, partition)
     WHERE a.group_id = _group_id AND a.target IS NULL AND a.partition < s.task_count
     GROUP BY 1, 2 ORDER BY 2, 1
  LOOP
    SELECT m.index INTO _chosen
      FROM unnest(_task.processes) WITH ORDINALITY AS p (process_id, rank),
           unnest(array_positions(_processes, p.process_id)) AS m (index)
     WHERE _room[m.index] > 0
     ORDER BY p.rank, _room[m.index] DESC, m.index
     LIMIT 1;
    CONTINUE WHEN NOT FOUND;
    _room[_chosen] := _room[_chosen] - 1;
    UPDATE group_assignments a SET target = _members[_chosen]
     WHERE a.group_id = _group_id AND a.source_id = _task.source_id AND a.partition = _task.partition;
  END LOOP;

  UPDATE group_assignments a SET target = slot.member_id
    FROM (SELECT x.source_id, x.partition, row_number() OVER (ORDER BY x.source_id, x.partition) AS rank
            FROM group_assignments x JOIN streams_subtopologies s USING (group_id, source_id)
           WHERE x.group_id = _group_id AND x.target IS NULL AND x.partition < s.task_count) task
    JOIN (SELECT m.member_id, row_number() OVER (ORDER BY n.nth, m.index) AS rank
            FROM unnest(_members, _room) WITH ORDINALITY AS m (member_id, room, index),
                 generate_series(1, m.room) AS n (nth)) slot USING (rank)
   WHERE a.group_id = _group_id AND a.source_id = task.source_id AND a.partition = task.partition;
END
$$;
