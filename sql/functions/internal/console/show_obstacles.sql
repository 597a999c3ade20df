-- show_obstacles: what holds things up in this database at the moment, for people who are to mend it.
--
-- Arguments: none.
-- Returns:   one row of JSON arrays, each empty when there is nothing of the kind:
--            holders       sessions that have had a partition for themselves for more than a second;
--            transactions  of clients, which are open for more than a second, the oldest first;
--            sessions      SQL transactions that are open for more than ten seconds;
--            waits         sessions that wait for a lock, and for whom;
--            tables        where many dead rows have gathered;
--            slots         replication slots that keep write-ahead log and are not read;
--            keeper        the node that keeps house; NULL: nobody, or the owner lacks pg_read_all_stats;
--            removed_logs  deleted and emptied topics whose rows housekeeping has still to remove.
-- Errors:    none.
-- Tables:    removed_logs, and as the views partition_holders and transactions (read).
--
-- Shows what others' sessions run: for administrators.
CREATE OR REPLACE FUNCTION pgcursus.show_obstacles(
  OUT holders json, OUT transactions json, OUT sessions json, OUT waits json, OUT tables json, OUT slots json,
  OUT keeper text, OUT removed_logs bigint)
LANGUAGE sql VOLATILE SECURITY DEFINER
SET search_path = pgcursus, pg_catalog, pg_temp
SET jit = off
AS $$
  SELECT (SELECT coalesce(json_agg(json_build_object(
                   'topic', h.topic, 'partition', h.partition, 'group', h."group", 'pid', h.pid, 'user', h."user",
                   'application', h.application, 'address', host(h.address), 'state', h.state, 'since', h.since,
                   'waiting', h.waiting, 'query', left(h.query, 1000)) ORDER BY h.since, h.topic, h.partition), '[]')
            FROM (SELECT * FROM partition_holders p
                   WHERE p.since < clock_timestamp() - interval '1 second'
                   ORDER BY p.since LIMIT 100) h),
         (SELECT coalesce(json_agg(json_build_object(
                   'transactional_id', t.transactional_id, 'producer_id', t.producer_id, 'state', t.state,
                   'begun_at', t.begun_at, 'deadline', t.deadline, 'touched', t.touched, 'holds_back', t.holds_back)
                   ORDER BY t.begun_at), '[]')
            FROM (SELECT * FROM pgcursus.transactions x
                   WHERE x.state IN ('open', 'prepare_commit', 'prepare_abort')
                     AND x.begun_at < clock_timestamp() - interval '1 second'
                   ORDER BY x.begun_at LIMIT 100) t),
         (SELECT coalesce(json_agg(json_build_object(
                   'pid', a.pid, 'user', a.usename, 'application', a.application_name, 'address', host(a.client_addr),
                   'state', a.state, 'since', a.xact_start, 'query', left(a.query, 1000)) ORDER BY a.xact_start), '[]')
            FROM (SELECT * FROM pg_stat_activity s
                   WHERE s.datname = current_database() AND s.pid <> pg_backend_pid()
                     AND s.backend_type = 'client backend' AND s.xact_start < clock_timestamp() - interval '10 seconds'
                   ORDER BY s.xact_start LIMIT 100) a),
         (SELECT coalesce(json_agg(json_build_object(
                   'pid', a.pid, 'user', a.usename, 'application', a.application_name, 'since', w.since,
                   'kind', w.kind, 'blocked_by', pg_blocking_pids(a.pid), 'query', left(a.query, 1000))
                   ORDER BY w.since), '[]')
            FROM (SELECT l.pid, min(l.waitstart) AS since, min(l.locktype) AS kind
                    FROM pg_locks l
                   WHERE NOT l.granted AND l.waitstart < clock_timestamp() - interval '1 second'
                     AND (l.database = 0 OR l.database IS NULL
                          OR l.database = (SELECT d.oid FROM pg_database d WHERE d.datname = current_database()))
                   GROUP BY l.pid
                   ORDER BY since LIMIT 100) w
            JOIN pg_stat_activity a USING (pid)),
         (SELECT coalesce(json_agg(json_build_object(
                   'table', s.relname, 'live', s.n_live_tup, 'dead', s.n_dead_tup,
                   'vacuumed_at', greatest(s.last_vacuum, s.last_autovacuum)) ORDER BY s.n_dead_tup DESC), '[]')
            FROM pg_stat_user_tables s
           WHERE s.schemaname = 'pgcursus' AND s.n_dead_tup > 50000 AND s.n_dead_tup > s.n_live_tup / 2),
         (SELECT coalesce(json_agg(json_build_object(
                   'slot', r.slot_name, 'kept_bytes', pg_wal_lsn_diff(pg_current_wal_lsn(), r.restart_lsn))
                   ORDER BY r.slot_name), '[]')
            FROM pg_replication_slots r
           WHERE NOT r.active AND pg_wal_lsn_diff(pg_current_wal_lsn(), r.restart_lsn) > 67108864),
         (SELECT s.leader FROM cluster_state() s),
         (SELECT count(*) FROM pgcursus.removed_logs r)
$$;
