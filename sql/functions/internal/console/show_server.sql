-- show_server: describes the PostgreSQL server for the console.
--
-- Returns:   address   host:port; NULL for a Unix-domain socket;
--            standbys  as in read_server(); also NULL if the owner lacks pg_read_all_stats.
CREATE OR REPLACE FUNCTION pgcursus_internal.show_server(
  OUT version text, OUT address text, OUT database text, OUT started_at timestamptz, OUT synchronous_standbys text,
  OUT standbys json)
LANGUAGE sql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT current_setting('server_version'), host(inet_server_addr()) || ':' || inet_server_port(), current_database(),
         pg_postmaster_start_time(), nullif(current_setting('synchronous_standby_names'), ''),
         CASE WHEN pg_has_role('pg_read_all_stats', 'USAGE') THEN (read_server('standbys')).value::json END
$$;
