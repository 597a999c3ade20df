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
  SELECT 'postgresql_version', 'warning',
         format('PostgreSQL %s.%s can fail to LISTEN after a long VACUUM.', f.major, _version % 10000),
         format('Update it to %s.%s or later.', f.major, f.minor)
    FROM (VALUES (15, 16), (16, 12), (17, 8), (18, 2)) AS f (major, minor)
   WHERE f.major = _version / 10000 AND _version % 10000 < f.minor
   UNION ALL
  SELECT s.name, r.severity, format('%s is %s: %s.', s.name, coalesce(r.bad_value, current_setting(s.name)), r.consequence),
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
      ('fsync', 'error', 'off', NULL, 'on', 'a power failure can lose acknowledged data and corrupt the database'),
      ('full_page_writes', 'error', 'off', NULL, 'on', 'a power failure can corrupt the database'),
      ('synchronous_commit', 'warning', 'off', NULL, 'on', 'a crash can lose records that SQL sessions have published'),
      ('autovacuum', 'warning', 'off', NULL, 'on', 'the space of deleted rows is not reused'),
      ('track_counts', 'warning', 'off', NULL, 'on', 'autovacuum does not run, and source connectors are slow to find rows'),
      ('track_activities', 'warning', NULL, current_setting('track_activities') = 'off', 'on',
       'the sessions of a frozen broker cannot be found and terminated'),
      ('shared_buffers', 'notice', NULL, pg_size_bytes(current_setting('shared_buffers')) <= pg_size_bytes('128MB'), '1GB',
       'about a quarter of the server''s memory is recommended'),
      ('max_wal_size', 'notice', NULL, pg_size_bytes(current_setting('max_wal_size')) < pg_size_bytes('4GB'), '8GB',
       'heavy publishing causes frequent checkpoints'),
      ('backend_flush_after', 'notice', '0', NULL, '2MB', 'bursts of disk writes can stall commits'),
      ('idle_in_transaction_session_timeout', 'notice', '0', NULL, '10min',
       'a forgotten transaction can block a partition and retention indefinitely'),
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
  SELECT 'pending_restart', 'notice',
         format('Changed settings have not taken effect: %s.', string_agg(s.name, ', ' ORDER BY s.name COLLATE "C")), 'Restart PostgreSQL.'
    FROM pg_settings s
   WHERE s.pending_restart
  HAVING count(*) > 0
$$;
