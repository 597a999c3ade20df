-- topic_of_log: the name of the topic that a log currently belongs to.
--
-- Arguments: _log_id.
-- Returns:   the name, or NULL.
-- Errors:    none.
-- Tables:    topic_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.topic_of_log(_log_id bigint)
RETURNS text
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT t.name FROM topic_definitions t WHERE t.log_id = _log_id
$$;
