-- salted_log_id: the second half of a topic ID (KIP-516): the log's random salt in the upper 32 bits, then the log ID.
--
-- Returns:   _log_id itself if no topic has the log.
-- Tables:    topic_definitions (read).
--
-- A restore or a failover can take the sequence of log IDs back. The salt keeps a client that still knows a lost topic
-- from reaching the next one. VOLATILE, so that it sees a topic that the calling statement has just created.
CREATE OR REPLACE FUNCTION pgcursus_internal.salted_log_id(_log_id bigint)
RETURNS bigint
LANGUAGE plpgsql VOLATILE STRICT SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  RETURN _log_id | coalesce((SELECT t.log_salt::bigint << 32 FROM topic_definitions t WHERE t.log_id = _log_id), 0);
END
$$;
