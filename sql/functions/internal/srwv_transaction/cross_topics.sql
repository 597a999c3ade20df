-- cross_topics: where the writes of a transaction are to go, for the node to ask whether its client may write there.
--
-- Arguments: _transaction_id.
-- Returns:   the names of topics; none that was emptied or deleted since.
-- Errors:    none.
-- Tables:    cross_writes, topic_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus.cross_topics(_transaction_id text)
RETURNS TABLE (topic text)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
  SELECT t.name
    FROM topic_definitions t
   WHERE t.log_id IN (SELECT w.log_id FROM cross_writes w WHERE w.transaction_id = _transaction_id)
$$;
