-- show_schedules: returns a page of the schedules of some topics, by name, for the console and the CLI.
--
-- Returns:   schedules  a JSON array with the columns of the view schedules that do not need read access;
--            total      their number before paging.
-- Tables:    schedule_definitions, topic_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.show_schedules(_topics text[], _max_count int, _skip int)
RETURNS TABLE (schedules json, total bigint)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
SET TimeZone = 'UTC'
AS $$
  WITH found AS (
    SELECT s.name, t.name AS topic, s.cron, s.time_zone, s.next_run_at, s.last_run_at, s.last_id, s.missed_runs, s.error,
           s.roles[cardinality(s.roles)] AS role
      FROM schedule_definitions s
      JOIN topic_definitions t USING (topic_id)
     WHERE t.name = ANY (_topics)
  )
  SELECT (SELECT coalesce(json_agg(p ORDER BY p.name), '[]')
            FROM (SELECT f.* FROM found f ORDER BY f.name LIMIT _max_count OFFSET _skip) p),
         (SELECT count(*) FROM found)
$$;
