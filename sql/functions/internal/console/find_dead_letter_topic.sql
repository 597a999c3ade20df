-- find_dead_letter_topic: returns the name of the dead-letter topic of a queue's topic; NULL if it does not exist.
--
-- Errors:    as existing_queue().
-- Tables:    topic_definitions (read), and as existing_queue().
CREATE OR REPLACE FUNCTION pgcursus_internal.find_dead_letter_topic(_group text, _topic text)
RETURNS text
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  PERFORM existing_queue(_group, _topic);
  RETURN (SELECT t.name FROM topic_definitions t WHERE t.name = dead_letter_topic_name(_topic, '.dlq'));
END
$$;
