-- check_installation: the checks of `pgcursus doctor` that need PostgreSQL. The others are in
-- broker/http/console/warnings.c.
--
-- Arguments: _connections  the most connections that the live brokers may open.
-- Returns:   one row per finding:
--            check     a stable name, listed in docs/operations/doctor.md;
--            severity  error (failing now, or unsafe for data), warning or notice (a recommendation);
--            message   the problem;
--            advice    the change that resolves it. The broker's login role can run its SQL, unless it names another role.
-- Errors:    none. A query that fails becomes the finding `incomplete`, and the others still run.
-- Tables:    storage_tables, queue_holds, group_definitions, topic_definitions, the view connectors, pg_database,
--            pg_namespace, pg_roles, pg_shdepend (read), and as the functions it calls.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_installation(_connections int)
RETURNS TABLE ("check" text, severity text, message text, advice text)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _sees_sessions CONSTANT boolean := pg_has_role('pg_read_all_stats', 'USAGE');
  _subject pg_catalog.text;
BEGIN
  FOREACH _subject IN ARRAY ARRAY['settings', 'server information', 'standbys', 'slots', 'snapshots', 'retention', 'erasure', 'queues',
                                  'compaction', 'bloat', 'table sizes', 'kept records', 'locks', 'housekeeping', 'connection limits',
                                  'roles', 'connectors', 'functions and views'] LOOP
    BEGIN
      CASE _subject
      WHEN 'settings' THEN RETURN QUERY
        SELECT * FROM check_server_settings();
      WHEN 'server information' THEN RETURN QUERY
        SELECT u.name, u.severity, format('%s: %s.', u.consequence, s.error),
               format('Ask the server''s administrator for access. If the service has none, waive this with --ignore %s.', u.name)
          FROM (VALUES
            ('timeline_unknown', 'warning', 'Brokers cannot recognize a former primary, because the timeline is unavailable'),
            ('slots_unknown', 'warning', 'Storage tables are not truncated, because the replication slots are unavailable'),
            ('standbys_unknown', 'warning', 'The state of the standbys is unavailable'),
            ('bloat_unknown', 'notice', 'The numbers of dead rows are unavailable'),
            ('size_unknown', 'notice', 'The size of the database is unavailable')
          ) AS u (name, severity, consequence), read_server(split_part(u.name, '_', 1)) s
         WHERE s.error IS NOT NULL;
      WHEN 'standbys' THEN RETURN QUERY
        SELECT f.name, f.severity, f.message, f.advice
          FROM current_setting('synchronous_standby_names') AS names,
               LATERAL (SELECT CASE WHEN names <> '' AND _sees_sessions THEN in_sync_replicas() - 1 END) AS s (streaming),
               LATERAL (VALUES
            (NOT _sees_sessions, 'monitoring_privilege', 'warning',
             'Standbys and the sessions of other roles are invisible, so the in-sync replica count is always 1.',
             format(CASE WHEN pg_has_role(session_user, 'pg_read_all_stats', 'MEMBER WITH ADMIN OPTION') THEN 'GRANT pg_read_all_stats TO %I;'
                         WHEN pg_has_role(session_user, 'pg_monitor', 'MEMBER WITH ADMIN OPTION') THEN 'GRANT pg_monitor TO %I;'
                         ELSE 'Ask an administrator to grant pg_read_all_stats or pg_monitor to role %I.' END, current_user)),
            (names = '', 'no_synchronous_standby', 'notice',
             'PostgreSQL has no synchronous standby: acks=all is no safer than acks=1, and a failover can lose records.',
             'Add a standby and name it in synchronous_standby_names, unless the storage itself is replicated.'),
            (s.streaming < required_standbys(names), 'too_few_standbys', 'error',
             format('synchronous_standby_names (%s) requires %s, but the number of streaming standbys is %s.',
                    names, required_standbys(names), s.streaming),
             'Start the missing standbys, and check that their application_name is in the list. Until then, writes wait.')
          ) AS f (holds, name, severity, message, advice)
         WHERE f.holds;
      WHEN 'slots' THEN RETURN QUERY
        SELECT 'inactive_slot', 'warning',
               format('Replication slot %s is inactive and retains %s of WAL.', s.slot, pg_size_pretty(s.retained_bytes)),
               format('Restart its consumer, or drop it as a role with REPLICATION: SELECT pg_drop_replication_slot(%L);', s.slot)
          FROM jsonb_to_recordset((read_server('slots')).value) AS s (slot text, is_active boolean, retained_bytes bigint)
         WHERE NOT s.is_active AND s.retained_bytes > 67108864;
      WHEN 'snapshots' THEN RETURN QUERY
        SELECT 'old_snapshot', CASE WHEN h.is_old THEN 'warning' ELSE 'notice' END,
               h.message || ' Disk usage grows until it ends.', concat_ws(' ', h.advice, h.remedy)
          FROM snapshot_holders() h
         WHERE h.is_old OR h.transactions >= 10000
         LIMIT 10;
      WHEN 'retention' THEN RETURN QUERY
        SELECT 'retention_blocked', 'warning',
               format('%s of expired records have been waiting for %s minutes to be removed. They are kept by: %s.',
                      pg_size_pretty(s.byte_count), floor(extract(epoch FROM now() - s.kept_since) / 60), b.blockers),
               'Let a backup finish. Otherwise drop the slot, or end the session as its role: SELECT pg_terminate_backend(PID);'
          FROM storage_tables s, truncation_blockers(s) AS b (blockers)
         WHERE s.kept_since < now() - interval '5 minutes' AND b.blockers IS NOT NULL;
      WHEN 'erasure' THEN RETURN QUERY
        SELECT 'erasure_overdue', 'warning',
               format('Table %s may have held deleted or expired records for longer than max_erasure_delay_ms.', storage_table(s.table_number))
               || coalesce(' They are kept by: ' || b.blockers || '.', ''),
               CASE WHEN b.blockers IS NULL THEN 'Housekeeping is removing them. If this persists, check the brokers'' logs.'
                    ELSE 'Let a backup finish. Otherwise drop the slot, or end the session as its role: SELECT pg_terminate_backend(PID);' END
          FROM storage_tables s, housekeeping_settings h, truncation_blockers(s) AS b (blockers)
         WHERE (s.has_removed_rows OR s.step = 'erase' OR s.state IN ('moving', 'expired', 'released'))
           AND s.clean_at < now() - bounded_interval(h.max_erasure_delay_ms);
      WHEN 'queues' THEN RETURN QUERY
        SELECT 'queue_holds_retention', CASE WHEN min(h.held_since) < now() - interval '1 hour' THEN 'warning' ELSE 'notice' END,
               format('Unsettled jobs of queue %s have held back the %s of topic %s for %s minutes.',
                      g.name, h.cleanup, t.name, floor(extract(epoch FROM now() - min(h.held_since)) / 60)),
               -- The command omits the name, which a client has chosen and which may contain shell syntax.
               'Start or add workers. If the queue is abandoned: pgcursus group delete NAME'
          FROM queue_holds h
          JOIN group_definitions g USING (group_id)
          JOIN topic_definitions t ON t.log_id = h.log_id
         GROUP BY g.name, t.name, h.cleanup
         ORDER BY min(h.held_since)
         LIMIT 10;
      WHEN 'compaction' THEN RETURN QUERY
        SELECT 'compaction_backlog', 'notice', format('%s of topic %s are due for compaction.', pg_size_pretty(b.bytes), t.name),
               'If this amount does not fall, write fewer records to compacted topics, or move some of them to another cluster.'
          FROM compaction_backlogs() b
          JOIN topic_definitions t USING (log_id)
         WHERE b.bytes > 1e9
         ORDER BY b.bytes DESC
         LIMIT 10;
      WHEN 'bloat' THEN RETURN QUERY
        SELECT 'table_bloat', 'notice', format('Table %s has %s dead and %s live rows.', t."table", t.dead, t.live),
               format('End long transactions, then run as a member of %I: VACUUM pgcursus_internal.%I;', current_user, t."table")
          FROM jsonb_to_recordset((read_server('bloat')).value) AS t ("table" text, live bigint, dead bigint);
      WHEN 'table sizes' THEN RETURN QUERY
        SELECT * FROM check_table_sizes();
      WHEN 'kept records' THEN RETURN QUERY
        SELECT * FROM check_kept_records();
      WHEN 'locks' THEN RETURN QUERY
        SELECT CASE WHEN h.has_partition THEN 'partition_locked' ELSE 'lock_held' END, 'warning',
               format('%s (%s) has locked %s.', coalesce('Process ' || h.pid, 'A prepared transaction'),
                      concat_ws(', ', 'role ' || h.role, 'address ' || h.address, 'application ' || h.application), h.objects),
               'Keep transactions short, and untrusted roles out of the database. To release the locks, run as that role: ' || h.remedy
          FROM find_lock_holders(true) h;
      WHEN 'housekeeping' THEN RETURN QUERY
        SELECT 'no_housekeeping', 'warning', 'No broker is the housekeeping leader, so retention and timeouts have stopped.',
               'A broker takes over within seconds. If this persists, check the brokers'' logs and the finding lock_held.'
          FROM cluster_state() s
         WHERE s.leader IS NULL AND _sees_sessions;
      WHEN 'connection limits' THEN RETURN QUERY
        SELECT 'connection_limit', 'warning',
               format('The %s %s allows %s connections, but the brokers may open %s.', l.kind, l.name, l.maximum, _connections),
               format('Lower max_database_connections, or have the %s''s administrator raise its CONNECTION LIMIT.', l.kind)
          FROM pg_roles r, pg_database d,
               LATERAL (VALUES ('role', r.rolname, r.rolconnlimit), ('database', d.datname, d.datconnlimit)) AS l (kind, name, maximum)
         WHERE r.rolname = session_user AND NOT r.rolsuper AND d.datname = current_database()
           AND l.maximum BETWEEN 0 AND _connections - 1;
      WHEN 'roles' THEN RETURN QUERY
        SELECT 'shared_roles', 'warning',
               format('Database %s uses the same roles as this one, so their members have access to both.', d.datname),
               CASE s.deptype WHEN 'o' THEN format('If this one is to keep them, run as role %1$I: ALTER ROLE %1$I IN DATABASE %2$I RESET ALL; then',
                                                   current_user, d.datname)
                              ELSE 'If that database is a copy,' END
               || format(' run pgcursusd migrate for database %s, and grant its own roles to its users.', d.datname)
          FROM pg_database d
         CROSS JOIN LATERAL (SELECT CASE WHEN current_user ~ '^pgcursus(_.+)?_owner$' THEN 'o' ELSE 'a' END::"char") AS s (deptype)
         WHERE d.datname <> current_database()
           AND EXISTS (SELECT FROM pg_namespace n, aclexplode(n.nspacl) a, pg_shdepend u
                        WHERE n.nspname = 'pgcursus_internal' AND pg_get_userbyid(a.grantee) ~ '^pgcursus(_.+)?_(owner|broker|reader|writer)$'
                          AND (u.refclassid, u.refobjid, u.deptype) = ('pg_authid'::regclass, a.grantee, s.deptype)
                          AND (u.dbid, u.classid) = (d.oid, 'pg_namespace'::regclass));
      WHEN 'connectors' THEN RETURN QUERY
        SELECT 'connector_failed', 'warning', format('Connector %s has failed: %s', c.name, left(c.error, 300)),
               format('Fix the cause, then run: pgcursus connector restart %s', c.name)
          FROM pgcursus.connectors c
         WHERE c.state = 'failed'
         UNION ALL
        SELECT 'connector_retrying', 'warning',
               format('Connector %s has failed %s times in a row: %s', c.name, c.failures, left(c.error, 300)),
               'Fix the cause. The connector then continues by itself.'
          FROM pgcursus.connectors c
         WHERE c.state = 'running' AND c.failures >= 5;
      WHEN 'functions and views' THEN RETURN QUERY
        SELECT 'schema_damaged', 'error', format('The %s %s is %s.', d.kind, d.name, d.problem),
               format('Restore it as a member of %I, while the brokers keep running: pgcursusd migrate', current_user)
          FROM damaged_objects(true) d
         WHERE d.problem <> 'unverified'
         LIMIT 10;
      END CASE;
    EXCEPTION WHEN OTHERS THEN
      RETURN QUERY SELECT 'incomplete', 'error', format('The check of %s could not run: %s.', _subject, SQLERRM),
                          'Resolve that error. The other checks have run.';
    END;
  END LOOP;
END
$$;
