-- srwv_transaction_topics: the topics that an SRWV cross-topic transaction writes to, for the broker to authorize.
--
-- Arguments: _transaction_id.
-- Returns:   their names, without topics that have since been truncated or deleted.
-- Errors:    none.
-- Tables:    srwv_transaction_writes, topic_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.srwv_transaction_topics(_transaction_id text)
RETURNS TABLE (topic text)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT t.name
    FROM topic_definitions t
   WHERE t.log_id IN (SELECT w.log_id FROM srwv_transaction_writes w WHERE w.transaction_id = _transaction_id)
$$;
