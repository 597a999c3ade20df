-- The checks of `pgcursus doctor` that run in PostgreSQL.
--
-- Problem
--   An operator needs one command that finds unsafe settings, stalled cleanup and damaged functions, and says how to
--   resolve each problem. The command is needed most when something is broken, or when the server withholds
--   information, so one failing query must not end the report.
--
-- Design
--   check_installation() runs one query per subject, and returns findings with a name, a severity, a message and
--   advice. check_server_settings() compares PostgreSQL's settings with the recommended ones, and chooses the advice by
--   the privileges of the login role. check_kept_records() reports data that outlives its deletion by design. Other
--   subjects are in check/blockers.sql and check/table_sizes.sql.
--
--   Applying the schema records the checksums of catalog_objects() in schema_objects. damaged_objects() compares them
--   with the catalog, for the doctor and for the migrator.
--
-- Invariants
--   * check_installation() runs each subject in its own subtransaction. An error becomes the finding incomplete, and
--     the other subjects still run.
--   * Advice never puts the name of a group or a transactional ID into a shell command, because a client has chosen
--     that name (check_installation(), check_kept_records()).
--   * The checksums of catalog_objects() survive a dump and restore and a rotation, and do not depend on the session's
--     settings for dates and numbers.

-- check_installation: the checks of `pgcursus doctor` that need PostgreSQL. The others are in
-- broker/http/management/warnings.c.
--
-- Arguments: _connections  the most connections that the live brokers may open;
--            _verifies_invariants  also run invariant_violations(), which reads whole tables.
-- Returns:   one row per finding:
--            check     a stable name. `make docs` writes its comment "Check NAME" to docs/reference/checks.md;
--            severity  error (failing now, or unsafe for data), warning or notice (a recommendation);
--            message   the problem;
--            advice    the change that resolves it. The broker's login role can run its SQL, unless it names another role.
-- Errors:    none. A query that fails becomes the finding `incomplete`, and the others still run.
-- Tables:    storage_tables, topic_definitions, the view connectors, pg_database,
--            pg_namespace, pg_roles, pg_shdepend (read), and as the functions it calls.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_installation(_connections int, _verifies_invariants boolean DEFAULT false)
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
                                  'roles', 'access rules', 'outboxes', 'connectors', 'functions and views', 'invariants'] LOOP
    BEGIN
      CASE _subject
      WHEN 'settings' THEN RETURN QUERY
        SELECT * FROM check_server_settings();
      WHEN 'server information' THEN RETURN QUERY
        SELECT u.name, u.severity, format('%s: %s.', u.consequence, s.error),
               format('Ask the server''s administrator for access. If the service has none, waive this with --ignore %s.', u.name)
          FROM (VALUES
            -- Check timeline_unknown (warning): The server withholds its timeline, so brokers cannot recognize a former
            --   primary.
            ('timeline_unknown', 'warning', 'Brokers cannot recognize a former primary, because the timeline is unavailable'),
            -- Check slots_unknown (warning): The server withholds its replication slots, so storage tables are not
            --   truncated.
            ('slots_unknown', 'warning', 'Storage tables are not truncated, because the replication slots are unavailable'),
            -- Check standbys_unknown (warning): The server withholds the state of its standbys.
            ('standbys_unknown', 'warning', 'The state of the standbys is unavailable'),
            -- Check bloat_unknown (notice): The server withholds the numbers of dead rows.
            ('bloat_unknown', 'notice', 'The numbers of dead rows are unavailable'),
            -- Check size_unknown (notice): The server withholds the size of the database.
            ('size_unknown', 'notice', 'The size of the database is unavailable')
          ) AS u (name, severity, consequence), read_server(split_part(u.name, '_', 1)) s
         WHERE s.error IS NOT NULL;
      WHEN 'standbys' THEN RETURN QUERY
        SELECT f.name, f.severity, f.message, f.advice
          FROM current_setting('synchronous_standby_names') AS names,
               LATERAL (SELECT CASE WHEN names <> '' AND _sees_sessions THEN in_sync_replicas() - 1 END) AS s (streaming),
               LATERAL (VALUES
            -- Check monitoring_privilege (warning): The schema's owner lacks `pg_read_all_stats`, so it cannot see the
            --   standbys.
            (NOT _sees_sessions, 'monitoring_privilege', 'warning',
             'Standbys and the sessions of other roles are invisible, so the in-sync replica count is always 1.',
             format(CASE WHEN pg_has_role(session_user, 'pg_read_all_stats', 'MEMBER WITH ADMIN OPTION') THEN 'GRANT pg_read_all_stats TO %I;'
                         WHEN pg_has_role(session_user, 'pg_monitor', 'MEMBER WITH ADMIN OPTION') THEN 'GRANT pg_monitor TO %I;'
                         ELSE 'Ask an administrator to grant pg_read_all_stats or pg_monitor to role %I.' END, current_user)),
            -- Check no_synchronous_standby (notice): `synchronous_standby_names` is empty.
            (names = '', 'no_synchronous_standby', 'notice',
             'PostgreSQL has no synchronous standby: acks=all is no safer than acks=1, and a failover can lose records.',
             'Add a standby and name it in synchronous_standby_names, unless the storage itself is replicated.'),
            -- Check too_few_standbys (error): Fewer standbys are streaming than `synchronous_standby_names` requires.
            (s.streaming < required_standbys(names), 'too_few_standbys', 'error',
             format('synchronous_standby_names (%s) requires %s, but the number of streaming standbys is %s.',
                    names, required_standbys(names), s.streaming),
             'Start the missing standbys, and check that their application_name is in the list. Until then, writes wait.')
          ) AS f (holds, name, severity, message, advice)
         WHERE f.holds;
        RETURN QUERY
        -- Check too_few_replicas (error): A topic rejects writes, because its `min.insync.replicas` is not met.
        SELECT 'too_few_replicas', 'error', format('Writes are rejected: %s.', describe_missing_copies(t.name, m.minimum)),
               missing_copies_hint()
          FROM topic_definitions t, cluster_settings d, coalesce(t.min_in_sync_replicas, d.min_in_sync_replicas) AS m (minimum)
         WHERE m.minimum > (SELECT durable_copies())
         ORDER BY t.name
         LIMIT 10;
      WHEN 'slots' THEN RETURN QUERY
        -- Check inactive_slot (warning): An inactive replication slot retains more than 64 MiB of WAL.
        SELECT 'inactive_slot', 'warning',
               format('Replication slot %s is inactive and retains %s of WAL.', s.slot, pg_size_pretty(s.retained_bytes)),
               format('Restart its consumer, or drop it as a role with REPLICATION: SELECT pg_drop_replication_slot(%L);', s.slot)
          FROM jsonb_to_recordset((read_server('slots')).value) AS s (slot text, is_active boolean, retained_bytes bigint)
         WHERE NOT s.is_active AND s.retained_bytes > 67108864;
      WHEN 'snapshots' THEN RETURN QUERY
        -- Check old_snapshot (notice or warning): A snapshot has lasted for 10,000 transactions. It is a warning after a
        --   million, or after an hour and 100,000.
        SELECT 'old_snapshot', CASE WHEN h.is_old THEN 'warning' ELSE 'notice' END,
               h.message || ' Disk usage grows until it ends.', concat_ws(' ', h.advice, h.remedy)
          FROM snapshot_holders() h
         WHERE h.is_old OR h.transactions >= 10000
         LIMIT 10;
      WHEN 'retention' THEN RETURN QUERY
        -- Check retention_blocked (warning): A snapshot or a lock has kept expired records for five minutes.
        SELECT 'retention_blocked', 'warning',
               format('%s of expired records have been waiting for %s minutes to be removed. They are kept by: %s.',
                      pg_size_pretty(s.byte_count), floor(extract(epoch FROM now() - s.kept_since) / 60), b.blockers),
               'Let a backup finish. Otherwise drop the slot, or end the session as its role: SELECT pg_terminate_backend(PID);'
          FROM storage_tables s, truncation_blockers(s) AS b (blockers)
         WHERE s.kept_since < now() - interval '5 minutes' AND b.blockers IS NOT NULL;
      WHEN 'erasure' THEN RETURN QUERY
        -- Check erasure_overdue (warning): A table may have held deleted or expired records for longer than
        --   `max_erasure_delay_ms`.
        SELECT 'erasure_overdue', 'warning',
               format('Table %s may have held deleted or expired records for longer than max_erasure_delay_ms.', storage_table(s.table_number))
               || coalesce(' They are kept by: ' || b.blockers || '.', ''),
               CASE WHEN b.blockers IS NULL THEN 'Housekeeping is removing them. If this persists, check the brokers'' logs.'
                    ELSE 'Let a backup finish. Otherwise drop the slot, or end the session as its role: SELECT pg_terminate_backend(PID);' END
          FROM storage_tables s, housekeeping_settings h, truncation_blockers(s) AS b (blockers)
         WHERE (s.has_removed_rows OR s.step = 'delete' OR s.state IN ('moving', 'expired', 'released'))
           AND s.clean_at < now() - bounded_interval(h.max_erasure_delay_ms)
         UNION ALL
        -- Check disk_space_low (notice): Housekeeping would have to borrow more disk space than it may. The advice has a
        --   value for `max_storage_bytes`.
        SELECT 'disk_space_low', 'notice',
               format('Housekeeping would have to borrow %s of disk space, but may take only %s. It therefore deletes rows in place,'
                      ' which writes more WAL, and tables may keep their size.',
                      pg_size_pretty(b.lacked_bytes), pg_size_pretty(spare_disk_bytes())),
               format('If pgcursus may use %s of the disk, set max_storage_bytes to %s on every broker.',
                      pg_size_pretty(l.bytes * 3 / 2), l.bytes)
          FROM disk_budget b,  -- the allowance is half of the limit, and the alert fires at 80 % of it
               LATERAL (SELECT (greatest(2 * (b.lacked_bytes + b.borrowed_bytes), sum(f.bytes) * 3 / 2)::bigint >> 26) + 1 << 26 AS bytes
                          FROM table_file_sizes() f) l
         WHERE b.lacked_bytes > spare_disk_bytes() AND NOT is_reserve_released()
           AND (next_storage_table() IS NULL OR EXISTS (SELECT FROM storage_tables s WHERE s.state = 'closed' AND is_sparse(s)));
      WHEN 'queues' THEN RETURN QUERY
        SELECT * FROM check_queues();
      WHEN 'compaction' THEN RETURN QUERY
        -- Check compaction_backlog (notice): More than 1 GB of a topic is due for compaction.
        SELECT 'compaction_backlog', 'notice', format('%s of topic %s are due for compaction.', pg_size_pretty(b.bytes), t.name),
               'If this amount does not fall, write fewer records to compacted topics, or move some of them to another cluster.'
          FROM compaction_backlogs() b
          JOIN topic_definitions t USING (log_id)
         WHERE b.bytes > 1e9
         ORDER BY b.bytes DESC
         LIMIT 10;
      WHEN 'bloat' THEN RETURN QUERY
        -- Check table_bloat (notice): A table has many dead rows.
        SELECT 'table_bloat', 'notice', format('Table %s has %s dead and %s live rows.', t."table", t.dead, t.live),
               format('End long transactions, then run as a member of %I: VACUUM pgcursus_internal.%I;', current_user, t."table")
          FROM jsonb_to_recordset((read_server('bloat')).value) AS t ("table" text, live bigint, dead bigint);
      WHEN 'table sizes' THEN RETURN QUERY
        SELECT * FROM check_table_sizes();
      WHEN 'kept records' THEN RETURN QUERY
        SELECT * FROM check_kept_records();
      WHEN 'locks' THEN RETURN QUERY
        -- Check partition_locked (warning): An SQL session is blocking a partition or a bucket.
        -- Check lock_held (warning): An SQL session is blocking another object, such as a group or housekeeping.
        SELECT CASE WHEN h.has_partition THEN 'partition_locked' ELSE 'lock_held' END, 'warning',
               format('%s (%s) has locked %s.', coalesce('Process ' || h.pid, 'A prepared transaction'),
                      concat_ws(', ', 'role ' || h.role, 'address ' || h.address, 'application ' || h.application), h.objects),
               'Keep transactions short, and untrusted roles out of the database. To release the locks, run as that role: ' || h.remedy
          FROM find_lock_holders(true) h;
      WHEN 'housekeeping' THEN RETURN QUERY
        -- Check no_housekeeping (warning): No broker is the housekeeping leader.
        SELECT 'no_housekeeping', 'warning', 'No broker is the housekeeping leader, so retention and timeouts have stopped.',
               'A broker takes over within seconds. If this persists, check the brokers'' logs and the finding lock_held.'
          FROM cluster_state() s
         WHERE s.leader IS NULL AND _sees_sessions;
      WHEN 'connection limits' THEN RETURN QUERY
        -- Check connection_limit (warning): The role or the database allows fewer connections than the brokers may open.
        SELECT 'connection_limit', 'warning',
               format('The %s %s allows %s connections, but the brokers may open %s.', l.kind, l.name, l.maximum, _connections),
               format('Lower max_database_connections, or have the %s''s administrator raise its CONNECTION LIMIT.', l.kind)
          FROM pg_roles r, pg_database d,
               LATERAL (VALUES ('role', r.rolname, r.rolconnlimit), ('database', d.datname, d.datconnlimit)) AS l (kind, name, maximum)
         WHERE r.rolname = session_user AND NOT r.rolsuper AND d.datname = current_database()
           AND l.maximum BETWEEN 0 AND _connections - 1;
      WHEN 'roles' THEN RETURN QUERY
        -- Check shared_roles (warning): Another database uses the same roles.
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
      WHEN 'access rules' THEN RETURN QUERY
        SELECT * FROM check_access();
      WHEN 'outboxes' THEN RETURN QUERY
        -- Check outbox_unsound (warning or error): Some changes of a table with an outbox fire no trigger. It is an error if
        --   its writes fail.
        SELECT 'outbox_unsound', CASE WHEN o.fails_writes THEN 'error' ELSE 'warning' END,
               format(CASE WHEN o.fails_writes THEN 'Writes to table %s fail, as it cannot be published to topic %s: %s.'
                           ELSE 'Changes of table %s can be missing from topic %s: %s.' END, o.source, o.topic, o.problem),
               o.remedy
          FROM outbox_states() o
         WHERE o.problem IS NOT NULL
         ORDER BY o.source::text, o.topic;
      WHEN 'connectors' THEN RETURN QUERY
        -- Check connector_failed (warning): A connector has stopped because of an error.
        SELECT 'connector_failed', 'warning', format('Connector %s has failed: %s', c.name, left(c.error, 300)),
               format('Fix the cause, then run: pgcursus connector restart %s', c.name)
          FROM pgcursus.connectors c
         WHERE c.state = 'failed'
         UNION ALL
        -- Check connector_retrying (warning): A connector has failed five times in a row.
        SELECT 'connector_retrying', 'warning',
               format('Connector %s has failed %s times in a row: %s', c.name, c.failures, left(c.error, 300)),
               'Fix the cause. The connector then continues by itself.'
          FROM pgcursus.connectors c
         WHERE c.state = 'running' AND c.failures >= 5;
      WHEN 'functions and views' THEN RETURN QUERY
        -- Check schema_damaged (error): A function or view of pgcursus was dropped or changed.
        SELECT 'schema_damaged', 'error', format('The %s %s is %s.', d.kind, d.name, d.problem),
               format('Restore it as a member of %I, while the brokers keep running: pgcursusd migrate', current_user)
          FROM damaged_objects(true) d
         WHERE d.problem <> 'unverified'
         LIMIT 10;
      WHEN 'invariants' THEN RETURN QUERY
        -- Check invariant_violated (error): The state of the relay, a queue or a log contradicts its rows. This check runs
        --   only with `--invariants`.
        SELECT 'invariant_violated', 'error',
               format('The rule "%s" is broken %s times, for example by %s.', v.invariant, count(*), min(v.object)),
               'If rows were loaded or changed by hand, run the function after_restore. Otherwise please report this as a bug.'
          FROM invariant_violations() v
         WHERE _verifies_invariants
         GROUP BY v.invariant;
      END CASE;
    EXCEPTION WHEN OTHERS THEN
      -- Check incomplete (error): A check has failed or timed out, so the report may lack findings.
      RETURN QUERY SELECT 'incomplete', 'error', format('The check of %s could not run: %s.', _subject, SQLERRM),
                          'Resolve that error. The other checks have run.';
    END;
  END LOOP;
END
$$;

-- check_server_settings: compares PostgreSQL's release and settings with docs/operations/sizing.md.
--
-- Arguments: _version  the release, as in server_version_num.
-- Returns:   findings, as check_installation().
-- Tables:    pg_settings, pg_database, pg_db_role_setting (read).
--
-- Brokers override some settings in their sessions. For those it reads reset_val, the default of the session's role and
-- database.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_server_settings(
  _version int DEFAULT current_setting('server_version_num')::int)
RETURNS TABLE ("check" text, severity text, message text, advice text)
LANGUAGE sql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  -- In earlier releases, VACUUM can remove the transaction status that a queued notification needs. LISTEN then fails
  -- with "could not access status of transaction" (release notes of 15.16).
  -- Check postgresql_version (warning): PostgreSQL's minor release has a bug that affects pgcursus.
  SELECT 'postgresql_version', 'warning',
         format('PostgreSQL %s.%s can fail to LISTEN after a long VACUUM.', f.major, _version % 10000),
         format('Update it to %s.%s or later.', f.major, f.minor)
    FROM (VALUES (15, 16), (16, 12), (17, 8), (18, 2)) AS f (major, minor)
   WHERE f.major = _version / 10000 AND _version % 10000 < f.minor
   UNION ALL
  SELECT s.name, r.severity, format('%s is %s: %s.', s.name, coalesce(r.bad_value, current_setting(s.name)), r.consequence),
         CASE s.name WHEN 'max_wal_size'
           THEN format('Raise it only if the WAL''s volume has %s of disk space free, or a large deletion can stop PostgreSQL. ', r.recommended)
           ELSE '' END ||
         CASE WHEN p.is_overridden AND p.may_set  -- this form overrides all others
              THEN format('ALTER ROLE %I IN DATABASE %I SET %s = %L; Brokers notice it when they reconnect.',
                          session_user, current_database(), s.name, r.recommended)
              WHEN p.may_set AND NOT p.may_alter_system AND pg_has_role(session_user, b.datdba, 'USAGE')
              THEN format('ALTER DATABASE %I SET %s = %L; Brokers notice it when they reconnect.',
                          current_database(), s.name, r.recommended)
              WHEN p.is_overridden
              THEN format('Ask an administrator to set %s to %s for role %I in this database.', s.name, r.recommended, session_user)
              WHEN NOT p.may_alter_system
              THEN format('Set %1$s to %2$s in the configuration of the server or its provider. If the provider manages it, '
                          'waive this with pgcursus doctor --ignore %1$s.', s.name, r.recommended)
              WHEN s.source = 'command line'
              THEN format('Start PostgreSQL with -c %s=%s', s.name, r.recommended)
              ELSE format('ALTER SYSTEM SET %s = %L; %s', s.name, r.recommended,
                          CASE s.context WHEN 'postmaster' THEN 'then restart PostgreSQL.' ELSE 'SELECT pg_reload_conf();' END)
         END
    FROM (VALUES
      -- Check fsync (error): This setting of PostgreSQL is off.
      ('fsync', 'error', 'off', NULL, 'on', 'a power failure can lose acknowledged data and corrupt the database'),
      -- Check full_page_writes (error): This setting of PostgreSQL is off.
      ('full_page_writes', 'error', 'off', NULL, 'on', 'a power failure can corrupt the database'),
      -- Check synchronous_commit (warning): This setting of PostgreSQL is off.
      ('synchronous_commit', 'warning', 'off', NULL, 'on', 'a crash can lose records that SQL sessions have published'),
      -- Check autovacuum (warning): This setting of PostgreSQL is off.
      ('autovacuum', 'warning', 'off', NULL, 'on', 'the space of deleted rows is not reused'),
      -- Check track_counts (warning): This setting of PostgreSQL is off.
      ('track_counts', 'warning', 'off', NULL, 'on', 'autovacuum does not run, and source connectors are slow to find rows'),
      -- Check track_activities (warning): This setting of PostgreSQL is off.
      ('track_activities', 'warning', NULL, current_setting('track_activities') = 'off', 'on',
       'the sessions of a frozen broker cannot be found and terminated'),
      -- Check shared_buffers (notice): This setting of PostgreSQL is at most 128 MB.
      ('shared_buffers', 'notice', NULL, pg_size_bytes(current_setting('shared_buffers')) <= pg_size_bytes('128MB'), '1GB',
       'about a quarter of the server''s memory is recommended'),
      -- Check max_wal_size (notice): This setting of PostgreSQL is below 4 GB.
      ('max_wal_size', 'notice', NULL, pg_size_bytes(current_setting('max_wal_size')) < pg_size_bytes('4GB'), '8GB',
       'heavy publishing causes frequent checkpoints'),
      -- Check backend_flush_after (notice): This setting of PostgreSQL is 0.
      ('backend_flush_after', 'notice', '0', NULL, '2MB', 'bursts of disk writes can stall commits'),
      -- Check idle_in_transaction_session_timeout (notice): This setting of PostgreSQL is 0.
      ('idle_in_transaction_session_timeout', 'notice', '0', NULL, '10min',
       'a forgotten transaction can block a partition and retention indefinitely'),
      -- Check max_slot_wal_keep_size (notice): There is a replication slot, and no limit on the WAL that it retains.
      ('max_slot_wal_keep_size', 'notice', NULL,
       current_setting('max_slot_wal_keep_size') = '-1' AND (read_server('slots')).value <> '[]', '50GB',
       'a replication slot can fill the disk')
    ) AS r (name, severity, bad_value, is_bad, recommended, consequence)
    JOIN pg_settings s USING (name)
    JOIN pg_database b ON b.datname = current_database()
   CROSS JOIN LATERAL (
         SELECT EXISTS (SELECT FROM pg_db_role_setting d, unnest(d.setconfig) AS c (setting)
                         WHERE starts_with(c.setting, s.name || '=') AND d.setdatabase IN (0, b.oid)
                           AND d.setrole IN (0, to_regrole(quote_ident(session_user)))) AS is_overridden,
                s.context = 'user' OR s.context = 'superuser' AND has_parameter_privilege(session_user, s.name, 'SET') AS may_set,
                has_parameter_privilege(session_user, s.name, 'ALTER SYSTEM') AND has_function_privilege(session_user, 'pg_reload_conf()', 'EXECUTE')
                AND current_setting('allow_alter_system', true) IS DISTINCT FROM 'off' AS may_alter_system) p
   WHERE coalesce(r.is_bad, s.reset_val = r.bad_value)
   UNION ALL
  -- Check pending_restart (notice): A changed setting of PostgreSQL needs a restart.
  SELECT 'pending_restart', 'notice',
         format('Changed settings have not taken effect: %s.', string_agg(s.name, ', ' ORDER BY s.name COLLATE "C")), 'Restart PostgreSQL.'
    FROM pg_settings s
   WHERE s.pending_restart
  HAVING count(*) > 0
$$;

-- damaged_objects: finds the functions and views that were dropped or changed since they were installed.
--
-- Arguments: _compares_definitions  false: find only the missing ones.
-- Returns:   kind, name  as in schema_objects;
--            problem     missing; changed; unverified, for a view whose text another major version of PostgreSQL has recorded.
-- Tables:    schema_objects (read), and as catalog_objects().
CREATE OR REPLACE FUNCTION pgcursus_internal.damaged_objects(_compares_definitions boolean)
RETURNS TABLE (kind text, name text, problem text)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
SET enable_nestloop = off
AS $$
  SELECT o.kind, o.name,
         CASE WHEN c.name IS NULL THEN 'missing' WHEN o.kind = 'view' AND o.server_major <> c.server_major THEN 'unverified' ELSE 'changed' END
    FROM schema_objects o
    LEFT JOIN catalog_objects(_compares_definitions) c ON c.name = o.name
   WHERE c.name IS NULL OR c.checksum <> o.checksum
   ORDER BY o.name
$$;

-- catalog_objects: lists the functions and views of both schemas, as PostgreSQL's catalog has them.
--
-- Arguments: _with_checksums  false: omit them, which is faster and locks no table.
-- Returns:   rows for schema_objects. A dump and a restore do not change them.
-- Tables:    pg_proc, pg_class (read).
--
-- Each rotation changes the view newest_batches. The settings are those that change the text of a view.
CREATE OR REPLACE FUNCTION pgcursus_internal.catalog_objects(_with_checksums boolean)
RETURNS SETOF pgcursus_internal.schema_objects
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp SET quote_all_identifiers = off SET standard_conforming_strings = on
SET DateStyle = 'ISO, MDY' SET IntervalStyle = postgres SET TimeZone = 'UTC' SET bytea_output = hex SET extra_float_digits = 1
AS $$
  SELECT o.name, o.kind, encode(sha256(convert_to(o.definition, 'UTF8')), 'hex'), current_setting('server_version_num')::int / 10000
    FROM (SELECT p.oid::regprocedure::text AS name, 'function' AS kind,
                 CASE WHEN _with_checksums
                      THEN concat_ws(' ', pg_get_function_arguments(p.oid), pg_get_function_result(p.oid), p.prosecdef, p.proisstrict,
                                     p.provolatile, p.proparallel, p.proleakproof, p.proconfig, p.prosrc) END AS definition
            FROM pg_proc p
           WHERE p.pronamespace IN ('pgcursus'::regnamespace, 'pgcursus_internal'::regnamespace)
           UNION ALL
          SELECT c.oid::regclass::text, 'view',
                 CASE WHEN c.relname = 'newest_batches' THEN ''
                      WHEN _with_checksums  -- a restore can add aliases and spaces, and remove parentheses
                      THEN concat_ws(' ', c.reloptions, ARRAY(SELECT a.attname FROM pg_attribute a WHERE a.attrelid = c.oid ORDER BY a.attnum),
                                     regexp_replace(pg_get_viewdef(c.oid, true) COLLATE "C", ' AS [a-z0-9_"]+| ', '', 'g')) END
            FROM pg_class c
           WHERE c.relnamespace IN ('pgcursus'::regnamespace, 'pgcursus_internal'::regnamespace)
             AND c.relkind = 'v') o
$$;

-- check_kept_records (private): the findings of check_installation() about data that remains after its deletion or expiry by design.
--
-- Tables:    transaction_states, transaction_partitions, topic_definitions, partition_states, cleaner_states, latest_keys (read).
--
-- The commands omit names, which a client has chosen and which may contain shell syntax.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_kept_records()
RETURNS TABLE ("check" text, severity text, message text, advice text)
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN QUERY
  -- Check transaction_holds_retention (warning): A producer's transaction with records has been open for an hour.
  SELECT 'transaction_holds_retention', 'warning',
         format('Transaction %s has been open for %s minutes. Its records and later ones cannot expire or be deleted.',
                x.transactional_id, floor(extract(epoch FROM now() - x.begun_at) / 60)),
         'Have its producer finish it, or abort it: pgcursus txn abort ID'
    FROM transaction_states x
   WHERE x.state IN ('open', 'prepare_commit', 'prepare_abort') AND x.begun_at < now() - interval '1 hour'
     AND EXISTS (SELECT FROM transaction_partitions p WHERE p.transaction_id = x.transaction_id)
   ORDER BY x.transaction_id
   LIMIT 10;

  RETURN QUERY
  -- Check removed_records_kept (notice): Data remains after its deletion or expiry: the key and snapshot of an event stream,
  --   a value in another partition than its tombstone, or the copy of an unsettled job.
  SELECT 'removed_records_kept', 'notice',
         format('Topic %s has removed events, but keeps the key, the last version and the snapshot of each stream.', t.name),
         'To erase a snapshot, replace it. To erase the keys, truncate or delete the topic.'
    FROM topic_definitions t
   WHERE t.event_sourcing AND EXISTS (SELECT FROM partition_states p WHERE p.log_id = t.log_id AND p.log_start_offset > 0)
   ORDER BY t.name
   LIMIT 10;

  RETURN QUERY  -- from a sample of the keys
  SELECT 'removed_records_kept', 'notice',
         format('Topic %s has a tombstone whose key has a value in another partition.', t.name),
         'Give its producers the same partitioner, and publish the tombstone to that partition too.'
    FROM topic_definitions t
   WHERE t.cleanup_policy LIKE '%compact' AND t.partition_count > 1
     AND EXISTS (SELECT
                   FROM (SELECT d.record_key
                           FROM (SELECT k.record_key, k.deleted_at
                                   FROM cleaner_states u, latest_keys k
                                  WHERE u.log_id = t.log_id AND u.deleted_since IS NOT NULL AND k.log_id = u.log_id AND k.partition = u.partition
                                  LIMIT 10000) d
                          WHERE d.deleted_at IS NOT NULL
                          LIMIT 100) s
                  CROSS JOIN generate_series(0, t.partition_count - 1) AS p (number)
                   JOIN latest_keys v ON v.log_id = t.log_id AND v.partition = p.number AND v.record_key = s.record_key
                  WHERE v.deleted_at IS NULL)
   ORDER BY t.name
   LIMIT 10;
END
$$;
