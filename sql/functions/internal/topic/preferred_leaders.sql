-- preferred_leaders: the brokers elected as preferred leaders of a topic's partitions.
--
-- Arguments: _log_id  the topic's log.
-- Returns:   one name per partition, '' if none was elected; NULL if no partition has one.
-- Errors:    none.
-- Tables:    partition_states (read).
--
-- VOLATILE, so that it sees the partitions that the calling statement has just created.
CREATE OR REPLACE FUNCTION pgcursus_internal.preferred_leaders(_log_id bigint)
RETURNS text[]
LANGUAGE sql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT CASE WHEN count(p.preferred_broker) > 0 THEN array_agg(coalesce(p.preferred_broker, '') ORDER BY p.partition) END
    FROM partition_states p
   WHERE p.log_id = _log_id
$$;
