-- cluster_state: returns the cluster-wide fields of CLUSTER_STATUS.
--
-- Returns:   wal_position  the current WAL position in bytes; NULL if unknown;
--            leader        the housekeeping leader; NULL if there is none or the owner lacks pg_read_all_stats.
-- Tables:    broker_registrations, pg_locks, pg_stat_activity (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.cluster_state(OUT wal_position bigint, OUT leader text)
LANGUAGE sql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT (read_server('wal_position')).value::bigint,
         (SELECT n.broker_id
            FROM pg_locks l
            JOIN pg_stat_activity a ON a.pid = l.pid
            JOIN broker_registrations n ON a.application_name = left('pgcursus ' || n.broker_id, 63)
           WHERE l.locktype = 'advisory' AND l.classid = 1885823843 AND l.objid = 2
             AND l.objsubid = 2 AND l.granted
             AND l.database = (SELECT d.oid FROM pg_database d WHERE d.datname = current_database())
           LIMIT 1)
$$;
