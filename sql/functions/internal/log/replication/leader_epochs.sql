-- leader_epochs: the leader epochs of a topic's partitions, for the brokers' cache of topic definitions.
--
-- Arguments: _log_id  the topic's log.
-- Returns:   one element for each partition, in order.
-- Errors:    none.
-- Tables:    partition_states, log_epochs (read).
--
-- VOLATILE, so that it sees the partitions that the calling statement has just created.
CREATE OR REPLACE FUNCTION pgcursus_internal.leader_epochs(_log_id bigint)
RETURNS int[]
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  RETURN ARRAY(SELECT ((SELECT log_epoch()) + p.leader_epoch)::int
                 FROM partition_states p
                WHERE p.log_id = _log_id
                ORDER BY p.partition);
END
$$;
