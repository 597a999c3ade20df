-- survey_server: how much of PostgreSQL is in use, for metrics.
--
-- Arguments: none.
-- Returns:   connections            of clients, to all databases;
--            connections_maximum    that others than superusers may have;
--            database_bytes         this database on disk; NULL: the owner may not know;
--            standby_delay_seconds  between a commit here and the slowest connected standby's replay of it;
--            slot_bytes             write-ahead log that is kept for the replication slot that is furthest behind.
--            Without pg_read_all_stats the owner sees no standbys.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus.survey_server(
  OUT connections int, OUT connections_maximum int, OUT database_bytes bigint, OUT standby_delay_seconds float8,
  OUT slot_bytes bigint)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus, pg_catalog, pg_temp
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
