-- in_sync_replicas: the number of servers that have every write acknowledged with acks=all.
--
-- Arguments: none.
-- Returns:   1 for the primary, plus the streaming synchronous standbys, which are visible only with pg_read_all_stats.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.in_sync_replicas()
RETURNS int
LANGUAGE sql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT 1 + count(*)::int
    FROM pg_stat_get_wal_senders() w
   WHERE w.state = 'streaming' AND w.sync_state IN ('sync', 'quorum')
$$;
