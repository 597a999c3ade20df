-- postgresql_stats: returns PostgreSQL resource usage, for metrics.
--
-- Returns:   connections            client connections to all databases;
--            connections_maximum    the limit for non-superusers;
--            database_bytes         NULL if unknown;
--            standby_delay_seconds  the highest replay lag; needs pg_read_all_stats;
--            slot_bytes             WAL retained for the oldest replication slot. The last two are 0 if unknown;
--            snapshot_transactions  the age of the oldest snapshot, as in snapshot_holders(); 0 if there is none;
--            old_snapshot_kind, old_snapshot_name  its holder; NULL unless it is old.
CREATE OR REPLACE FUNCTION pgcursus_internal.postgresql_stats(
  OUT connections int, OUT connections_maximum int, OUT database_bytes bigint, OUT standby_delay_seconds float8,
  OUT slot_bytes bigint, OUT snapshot_transactions int, OUT old_snapshot_kind text, OUT old_snapshot_name text)
LANGUAGE sql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT (SELECT count(*)::int
            FROM pg_stat_activity a
           WHERE a.datid IS NOT NULL AND coalesce(a.backend_type, 'client backend') = 'client backend'),
         current_setting('max_connections')::int - current_setting('superuser_reserved_connections')::int,
         (read_server('size')).value::bigint,
         (SELECT coalesce(max(w.delay_seconds), 0) FROM jsonb_to_recordset((read_server('standbys')).value) AS w (delay_seconds float8)),
         (SELECT coalesce(max(s.retained_bytes), 0) FROM jsonb_to_recordset((read_server('slots')).value) AS s (retained_bytes bigint)),
         coalesce(h.transactions, 0), CASE WHEN h.is_old THEN h.kind END, CASE WHEN h.is_old THEN coalesce(h.name, '') END
    FROM (SELECT) AS one
    LEFT JOIN (SELECT * FROM snapshot_holders() o ORDER BY o.is_old DESC, o.transactions DESC LIMIT 1) h ON true
$$;
