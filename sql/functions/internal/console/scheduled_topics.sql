-- scheduled_topics: returns the names of the topics that have schedules, so that a broker can authorize show_schedules().
--
-- Arguments: _topic  only this one; NULL: all.
-- Tables:    topic_definitions, schedule_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.scheduled_topics(_topic text)
RETURNS SETOF text
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT DISTINCT t.name
    FROM schedule_definitions s
    JOIN topic_definitions t USING (topic_id)
   WHERE _topic IS NULL OR t.name = _topic
$$;
