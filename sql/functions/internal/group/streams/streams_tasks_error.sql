-- streams_tasks_error: checks the tasks that a member reports, in the format of decode_streams_tasks().
--
-- Returns:   NULL, or an error message.
-- Tables:    streams_subtopologies, group_assignments, streams_standby_tasks (read).
--
-- A task that is still owned is valid even if its topic has since been deleted or recreated with fewer partitions.
CREATE OR REPLACE FUNCTION pgcursus_internal.streams_tasks_error(_group_id bigint, _tasks jsonb)
RETURNS text
LANGUAGE plpgsql STABLE STRICT
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  RETURN (SELECT format('task %s_%s does not exist in the topology', t.entry ->> 0, p.partition)
            FROM jsonb_array_elements(_tasks) AS t (entry)
           CROSS JOIN jsonb_array_elements(t.entry -> 1) AS p (partition)
            LEFT JOIN streams_subtopologies s ON s.group_id = _group_id AND s.name = t.entry ->> 0
           WHERE s.name IS NULL OR p.partition::int < 0
              OR (s.task_count BETWEEN 1 AND p.partition::int
                  AND NOT EXISTS (SELECT FROM group_assignments a
                                   WHERE (a.group_id, a.source_id, a.partition) = (_group_id, s.source_id, p.partition::int))
                  AND NOT EXISTS (SELECT FROM streams_standby_tasks b
                                   WHERE (b.group_id, b.source_id, b.partition) = (_group_id, s.source_id, p.partition::int)))
           LIMIT 1);
END
$$;
