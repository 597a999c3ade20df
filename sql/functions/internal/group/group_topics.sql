-- group_topics: lists a group's topics in bytewise order, with their log IDs.
--
-- Tables:    group_definitions, topic_definitions (read).
--
-- Brokers use it for authorization: access to a group requires read access to all its topics.
CREATE OR REPLACE FUNCTION pgcursus_internal.group_topics(_group text)
RETURNS TABLE (topic text, log_id bigint)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT t.name, t.log_id
    FROM group_definitions g
    JOIN topic_definitions t ON t.name = ANY (g.topics)
   WHERE g.name = _group AND g.registered
   ORDER BY t.name
$$;
