-- assign_standby_tasks: chooses the standby tasks of a locked streams group, after assign_active_tasks().
--
-- Tables:    streams_standby_tasks (written), group_assignments, group_members, streams_subtopologies (read), and as
--            streams_local_state().
--
-- Only stateful tasks have standbys, and no process gets two copies of a task. Each copy goes to the member that shares
-- the fewest rack tags with the other copies; then to one below its quota, one that has the state, and the least loaded.
CREATE OR REPLACE FUNCTION pgcursus_internal.assign_standby_tasks(_s pgcursus_internal.streams_groups)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _members   text[];
  _processes text[];
  _tags      jsonb[];  -- of each member: an array of its "key=value" strings
  _loads     int[];
  _replicas  int;
  _quota     int;
  _task      record;
  _copies    int[];    -- the members that have the task, as indexes into the arrays above
  _chosen    int;
BEGIN
  SELECT array_agg(m.member_id), array_agg(m.process_id), least(_s.standby_replicas, count(DISTINCT m.process_id)::int - 1),
         array_agg(to_jsonb(ARRAY(SELECT t.key || '=' || t.value FROM jsonb_each_text(m.streams_metadata -> 'client_tags') t
                                   WHERE t.key = ANY (_s.rack_tags))))
    INTO _members, _processes, _replicas, _tags
    FROM (SELECT x.* FROM group_members x WHERE x.group_id = _s.group_id ORDER BY x.member_id) m;
  SELECT ceil(coalesce(sum(s.task_count), 0)::numeric * _replicas / cardinality(_members))::int INTO _quota
    FROM streams_subtopologies s WHERE s.group_id = _s.group_id AND s.is_stateful;
  PERFORM drop_misplaced_standby_tasks(_s, _replicas, _quota);
  _loads := ARRAY(SELECT (SELECT count(*)::int FROM streams_standby_tasks t
                           WHERE t.group_id = _s.group_id AND t.member_id = m.member_id AND t.is_target)
                    FROM unnest(_members) AS m (member_id));

  FOR _task IN
    SELECT a.source_id, a.partition, coalesce(l.processes, '{}') AS has_state,
           array_position(_members, a.target) || ARRAY(
             SELECT array_position(_members, t.member_id) FROM streams_standby_tasks t
              WHERE (t.group_id, t.source_id, t.partition) = (a.group_id, a.source_id, a.partition) AND t.is_target) AS copies
      FROM group_assignments a
      JOIN streams_subtopologies s USING (group_id, source_id)
      LEFT JOIN (SELECT x.source_id, x.partition, array_agg(x.process_id) AS processes
                   FROM streams_local_state(_s.group_id) x GROUP BY 1, 2) l USING (source_id, partition)
     WHERE a.group_id = _s.group_id AND a.target IS NOT NULL AND s.is_stateful AND _replicas > 0
     ORDER BY l.processes IS NULL, a.source_id, a.partition
  LOOP
    _copies := _task.copies;
    WHILE cardinality(_copies) <= _replicas LOOP
      SELECT m.index::int INTO STRICT _chosen
        FROM unnest(_processes, _tags, _loads) WITH ORDINALITY AS m (process_id, tags, load, index)
       WHERE m.process_id <> ALL (ARRAY(SELECT _processes[c.index] FROM unnest(_copies) AS c (index)))
       ORDER BY CASE WHEN m.tags = '[]' THEN cardinality(_s.rack_tags)
                     ELSE (SELECT count(*) FROM jsonb_array_elements_text(m.tags) AS t (tag)
                            WHERE EXISTS (SELECT FROM unnest(_copies) AS c (index) WHERE _tags[c.index] ? t.tag)) END,
                m.load >= _quota, m.process_id <> ALL (_task.has_state), m.load,
                (m.index + cardinality(_members) - _copies[1]) % cardinality(_members)
       LIMIT 1;
      _copies := _copies || _chosen;
      _loads[_chosen] := _loads[_chosen] + 1;
      INSERT INTO streams_standby_tasks (group_id, source_id, partition, member_id)
      VALUES (_s.group_id, _task.source_id, _task.partition, _members[_chosen])
          ON CONFLICT (group_id, source_id, partition, member_id) DO UPDATE SET is_target = true;
    END LOOP;
  END LOOP;
  DELETE FROM streams_standby_tasks t WHERE t.group_id = _s.group_id AND NOT t.is_target AND NOT t.is_owned;
END
$$;
