-- streams_local_state: returns the tasks for which the processes of a group have state stores on their disks.
--
-- Returns:   position  the sum of changelog offsets that the process has reported; the maximum for a running task.
-- Tables:    group_members, group_assignments, streams_standby_tasks, streams_subtopologies (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.streams_local_state(_group_id bigint)
RETURNS TABLE (source_id bigint, partition int, process_id text, "position" bigint)
LANGUAGE sql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT held.source_id, held.partition, m.process_id, max(held.position)
    FROM (SELECT a.source_id, a.partition, a.owner, 9223372036854775807
            FROM group_assignments a WHERE a.group_id = _group_id
           UNION ALL
          SELECT t.source_id, t.partition, t.member_id, 9223372036854775807
            FROM streams_standby_tasks t WHERE t.group_id = _group_id AND t.is_owned
           UNION ALL
          SELECT s.source_id, (o.task -> 1)::int, m.member_id, (o.task -> 2)::bigint
            FROM group_members m
           CROSS JOIN jsonb_array_elements(m.streams_metadata -> 'task_offsets') AS o (task)
            JOIN streams_subtopologies s ON s.group_id = _group_id AND s.name = o.task ->> 0
           WHERE m.group_id = _group_id) AS held (source_id, partition, member_id, position)
    JOIN group_members m ON m.group_id = _group_id AND m.member_id = held.member_id
   GROUP BY 1, 2, 3
$$;
