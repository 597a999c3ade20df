-- show_blockers: reports the current blockers in this database, for the console's diagnostics.
--
-- Returns:   holders       sessions that hold a partition lock in a transaction older than a second;
--            transactions  producer transactions open for more than a second, oldest first;
--            sessions      SQL transactions open for more than ten seconds;
--            waits         lock waiters and their blockers;
--            tables        tables with many dead rows; NULL if unknown, as in read_server();
--            slots         inactive replication slots that retain WAL; likewise;
--            leader        the housekeeping leader, as in cluster_state();
--            removed_logs  the number of deleted or truncated logs that await cleanup;
--            connections   {used, max, brokers}: those of the server, and the number of each broker by its ID;
--            snapshots     the holders of old snapshots, as in snapshot_holders().
-- Tables:    removed_logs, and as the views partition_holders and transactions (read).
--
-- It exposes other sessions' queries, so it is for administrators only.
CREATE OR REPLACE FUNCTION pgcursus_internal.show_blockers(
  OUT holders json, OUT transactions json, OUT sessions json, OUT waits json, OUT tables json, OUT slots json,
  OUT leader text, OUT removed_logs bigint, OUT connections json, OUT snapshots json)
LANGUAGE sql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT (SELECT coalesce(json_agg(json_build_object(
                   'topic', h.topic, 'partition', h.partition, 'group', h."group", 'pid', h.pid, 'user', h."user",
                   'application', h.application, 'address', host(h.address), 'state', h.state, 'since', h.since,
                   'seconds', extract(epoch FROM clock_timestamp() - h.since)::int,
                   'waiting', h.waiting, 'query', left(h.query, 1000)) ORDER BY h.since, h.topic, h.partition), '[]')
            FROM (SELECT * FROM every_partition_holder p
                   WHERE p.since < clock_timestamp() - interval '1 second'
                   ORDER BY p.since LIMIT 100) h),
         (SELECT coalesce(json_agg(json_build_object(
                   'transactional_id', t.transactional_id, 'producer_id', t.producer_id, 'state', t.state,
                   'begun_at', t.begun_at, 'deadline', t.deadline, 'partitions', t.partitions,
                   'blocked_records', t.blocked_records)
                   ORDER BY t.begun_at), '[]')
            FROM (SELECT * FROM pgcursus_internal.every_transaction x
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
         (read_server('bloat')).value::json,
         jsonb_path_query_array((read_server('slots')).value, '$[*] ? (@.is_active == false && @.retained_bytes > 67108864)')::json,
         (SELECT s.leader FROM cluster_state() s),
         (SELECT count(*) FROM pgcursus_internal.removed_logs r),
         json_build_object(
           'used', (SELECT sum(d.numbackends) FROM pg_stat_database d), 'max', current_setting('max_connections')::int,
           'brokers', (SELECT json_object_agg(b.id, b.sessions)
                         FROM (SELECT substr(s.application_name, 10) AS id, count(*) AS sessions FROM pg_stat_activity s
                                WHERE s.datname = current_database() AND s.application_name LIKE 'pgcursus %'
                                GROUP BY 1) b)),
         (SELECT coalesce(json_agg(h), '[]')
            FROM (SELECT o.kind, o.name, o.pid, o.transactions, o.message, o.advice, o.remedy
                    FROM snapshot_holders() o
                   WHERE o.is_old
                   LIMIT 100) h)
$$;
