-- find_topics: resolves a batch of topic names and log IDs, so that the missing ones cost one index lookup each.
--
-- Arguments: _names, _log_ids  parallel arrays. Each element has a name or a log ID, and NULL for the other.
-- Returns:   one row per element that identifies a topic: its 1-based position, and the topic's name.
-- Errors:    none.
-- Tables:    topic_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.find_topics(_names text[], _log_ids bigint[])
RETURNS TABLE (ordinal bigint, name text)
LANGUAGE sql STABLE SECURITY DEFINER ROWS 1
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT w.ordinal, t.name
    FROM unnest(_names, _log_ids) WITH ORDINALITY AS w (name, log_id, ordinal)
   CROSS JOIN LATERAL (SELECT d.name FROM topic_definitions d WHERE d.name = w.name
                        UNION ALL
                       SELECT d.name FROM topic_definitions d WHERE d.log_id = w.log_id
                        LIMIT 1) t
$$;
