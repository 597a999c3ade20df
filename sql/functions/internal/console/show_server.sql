-- show_server: describes the PostgreSQL server for the console.
--
-- Returns:   address   host:port; NULL for a Unix-domain socket;
--            standbys  a JSON array; NULL if the owner lacks pg_read_all_stats.
CREATE OR REPLACE FUNCTION pgcursus_internal.show_server(
  OUT version text, OUT address text, OUT database text, OUT started_at timestamptz, OUT synchronous_standbys text,
  OUT standbys json)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
AS $$
  SELECT current_setting('server_version'), host(inet_server_addr()) || ':' || inet_server_port(), current_database(),
         pg_postmaster_start_time(), nullif(current_setting('synchronous_standby_names'), ''),
         CASE WHEN pg_has_role('pg_read_all_stats', 'USAGE')
              THEN (SELECT coalesce(json_agg(json_build_object(
                             'name', r.application_name, 'address', host(r.client_addr), 'state', r.state,
                             'is_synchronous', r.sync_state IN ('sync', 'quorum'),
                             'delay_seconds', coalesce(extract(epoch FROM r.replay_lag), 0),
                             'lag_bytes', pg_wal_lsn_diff(pg_current_wal_lsn(), r.replay_lsn))
                             ORDER BY r.application_name COLLATE "C"), '[]')
                      FROM pg_stat_replication r) END
$$;
