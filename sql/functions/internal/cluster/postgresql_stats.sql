-- postgresql_stats: returns PostgreSQL resource usage, for metrics.
--
-- Returns:   connections            client connections to all databases;
--            connections_maximum    the limit for non-superusers;
--            database_bytes         NULL if the owner lacks the privilege;
--            standby_delay_seconds  the highest replay lag; needs pg_read_all_stats;
--            slot_bytes             WAL retained for the oldest replication slot.
CREATE OR REPLACE FUNCTION pgcursus_internal.postgresql_stats(
  OUT connections int, OUT connections_maximum int, OUT database_bytes bigint, OUT standby_delay_seconds float8,
  OUT slot_bytes bigint)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
AS $$
  SELECT (SELECT count(*)::int
            FROM pg_stat_activity a
           WHERE a.datid IS NOT NULL AND coalesce(a.backend_type, 'client backend') = 'client backend'),
         current_setting('max_connections')::int - current_setting('superuser_reserved_connections')::int,
         CASE WHEN has_database_privilege(current_database(), 'CONNECT') OR pg_has_role('pg_read_all_stats', 'USAGE')
              THEN pg_database_size(current_database()) END,
         (SELECT coalesce(extract(epoch FROM max(w.replay_lag)), 0)::float8 FROM pg_stat_get_wal_senders() w),
         (SELECT coalesce(max(pg_wal_lsn_diff(pg_current_wal_lsn(), s.restart_lsn)), 0)::bigint
            FROM pg_replication_slots s)
$$;
