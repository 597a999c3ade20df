-- describe_workers: work queues with those who have joined them.
--
-- Arguments: _groups  names.
-- Returns:   a row for each worker, in order of group and worker; a queue without any has one row without member_id.
--            epoch  as beat_worker().
-- Errors:    none.
-- Tables:    group_definitions, group_members (read).
CREATE OR REPLACE FUNCTION pgcursus.describe_workers(_groups text[])
RETURNS TABLE (name text, member_id text, rack_id text, client_id text, client_host text, topics text[],
               epoch bigint)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
  SELECT g.name, m.member_id, m.rack_id, m.client_id, m.client_host, m.topics, g.generation
    FROM group_definitions g
    LEFT JOIN group_members m USING (group_id)
   WHERE g.registered AND g.selector = 'queue' AND g.name = ANY (_groups)
   ORDER BY g.name, m.member_id
$$;
