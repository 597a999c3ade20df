-- preferred_nodes: which nodes were elected for the partitions of a topic.
--
-- Arguments: _log_id  the topic's log.
-- Returns:   a name for each partition, '' where none was; NULL when there is no election at all.
-- Errors:    none.
-- Tables:    partition_states (read).
--
-- VOLATILE, so that it sees the partitions that the calling statement has just created.
CREATE OR REPLACE FUNCTION pgcursus.preferred_nodes(_log_id bigint)
RETURNS text[]
LANGUAGE sql VOLATILE SECURITY DEFINER
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
  SELECT CASE WHEN count(p.preferred_node) > 0 THEN array_agg(coalesce(p.preferred_node, '') ORDER BY p.partition) END
    FROM partition_states p
   WHERE p.log_id = _log_id
$$;
