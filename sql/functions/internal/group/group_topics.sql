-- group_topics: the topics that a group consumes, with their logs.
--
-- Arguments: _group  the group's name.
-- Returns:   a row a topic, in bytewise order; none when there is no such group.
-- Errors:    none.
-- Tables:    group_definitions, topic_definitions (read).
--
-- A node asks before it lets a client touch the group: who may not read one of them may not either.
CREATE OR REPLACE FUNCTION pgcursus.group_topics(_group text)
RETURNS TABLE (topic text, log_id bigint)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus, pg_catalog, pg_temp
SET enable_seqscan = off  -- a scan would conflict with every other group's changes
AS $$
  SELECT t.name, t.log_id
    FROM group_definitions g
    JOIN topic_definitions t ON t.name = ANY (g.topics)
   WHERE g.name = _group AND g.registered
   ORDER BY t.name
$$;
