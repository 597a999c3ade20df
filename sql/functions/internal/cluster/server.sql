-- The state of the PostgreSQL server: WAL, standbys, replication slots and old snapshots.
--
-- Problem
--   Metrics, the console and `pgcursus doctor` report the state of the server. A managed service may deny one of the
--   functions that they need, or make it fail. If a report called those functions directly, one missing value would
--   fail the whole report.
--
-- Design
--   read_server() reads one subject at a time, and returns NULL and the error message if that fails. postgresql_stats()
--   combines several subjects for the metrics. snapshot_holders() lists the sessions, prepared transactions, standbys
--   and slots that keep VACUUM from removing dead rows, each with advice on how to end it. See
--   docs/operations/installing.md#unavailable-functions.
--
-- Invariants
--   * read_server() catches every error except a cancellation, so its callers must accept NULL for any subject.
--   * snapshot_holders() names a holder by its role or slot, and never by text that a client can choose, because the
--     name becomes the label of a metric.
--   * snapshot_holders() calls a snapshot old only after at least 100,000 transactions, whatever its age in time.

-- read_server: reads information that a managed service may withhold, by denying a function or making it fail.
--
-- Arguments: _subject  wal_position or size (the database's), in bytes; timeline; or one of the arrays slots, standbys,
--            prepared (transactions) and bloat.
-- Returns:   value  NULL if the subject is unavailable; error  the reason for that, which check_installation() reports.
CREATE OR REPLACE FUNCTION pgcursus_internal.read_server(_subject text, OUT value jsonb, OUT error text)
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  CASE _subject
  WHEN 'wal_position' THEN
    value := to_jsonb(pg_current_wal_lsn() - '0/0');
  WHEN 'size' THEN
    value := to_jsonb(pg_database_size(current_database()));
  WHEN 'timeline' THEN  -- calls the same functions as identify() in broker/db/connect.c
    value := (SELECT to_jsonb(left(pg_walfile_name(pg_current_wal_lsn()), 8)) FROM pg_control_system());
  WHEN 'slots' THEN
    value := (SELECT coalesce(jsonb_agg(jsonb_build_object(
                       'slot', r.slot_name, 'is_active', r.active, 'xmin_age', age(r.xmin),
                       'retained_bytes', w.value::bigint - (r.restart_lsn - '0/0')) ORDER BY r.slot_name), '[]')
                FROM pg_replication_slots r, read_server('wal_position') w);
  WHEN 'standbys' THEN  -- a receiver that only stores WAL never replays it, so its replay_lag grows without limit
    value := (SELECT coalesce(jsonb_agg(jsonb_build_object(
                       'name', r.application_name, 'address', host(r.client_addr), 'state', r.state,
                       'is_synchronous', r.sync_state IN ('sync', 'quorum'),
                       'delay_seconds', coalesce(extract(epoch FROM CASE WHEN r.replay_lsn IS NOT NULL THEN r.replay_lag END), 0),
                       'lag_bytes', w.value::bigint - (r.replay_lsn - '0/0')) ORDER BY r.application_name COLLATE "C"), '[]')
                FROM pg_stat_replication r, read_server('wal_position') w);
  WHEN 'prepared' THEN
    value := (SELECT coalesce(jsonb_agg(jsonb_build_object(
                       'gid', x.gid, 'role', x.owner, 'database', x.database, 'prepared_at', x.prepared,
                       'xid_age', age(x.transaction))), '[]')
                FROM pg_prepared_xacts x);
  WHEN 'bloat' THEN
    value := (SELECT coalesce(jsonb_agg(jsonb_build_object(
                       'table', s.relname, 'live', s.n_live_tup, 'dead', s.n_dead_tup,
                       'vacuumed_at', greatest(s.last_vacuum, s.last_autovacuum)) ORDER BY s.n_dead_tup DESC), '[]')
                FROM pg_stat_user_tables s
               WHERE s.schemaname = 'pgcursus_internal' AND s.n_dead_tup > 50000 AND s.n_dead_tup > s.n_live_tup / 2);
  END CASE;
EXCEPTION WHEN OTHERS THEN
  error := SQLERRM;
END
$$;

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

-- snapshot_holders: lists what keeps VACUUM from removing the dead rows of this database, oldest first.
--
-- Returns:   kind          session, prepared_transaction, standby or slot;
--            name          the role, or the name of the slot. A client cannot choose it, so it can be a metric's label;
--            pid           of the session or the WAL sender; NULL for the others;
--            transactions  the age of the snapshot or the transaction, in transaction IDs;
--            is_old        the age justifies a warning;
--            message       the holder and the age, as a sentence;
--            advice        how to end it; remedy  the statement to which the advice leads, if there is one.
-- Errors:    none. Slots and prepared transactions are omitted if the server withholds them.
-- Tables:    as session_snapshots() and read_server().
--
-- Time alone does not make a snapshot old, because an idle database has no dead rows to keep. The time is also unknown
-- for standbys and slots, and for sessions without pg_read_all_stats.
--
-- Every snapshot that is taken during a long write transaction has that transaction's age, and does not count.
CREATE OR REPLACE FUNCTION pgcursus_internal.snapshot_holders()
RETURNS TABLE (kind text, name text, pid int, transactions int, is_old boolean, message text, advice text, remedy text)
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _current_age CONSTANT int := age(pg_snapshot_xmin(pg_current_snapshot())::xid);
  _on_standby  CONSTANT text := 'End the oldest transaction on the standby, or turn off its hot_standby_feedback.';
BEGIN
  RETURN QUERY
  WITH sessions AS MATERIALIZED (
    SELECT * FROM session_snapshots()
  ), holders (kind, name, pid, xmin_age, xid_age, began_at, subject, advice, remedy) AS (
    SELECT 'session', s.role, s.pid, s.xmin_age, s.xid_age, s.began_at,
           concat('The session with ', s.description, ' in database ' || nullif(s.database, current_database()),
                  ', which is ' || s.state || ','),
           'Let a backup or a report finish. Otherwise end the session, as its role:',
           format('SELECT pg_terminate_backend(%s);', s.pid)
      FROM sessions s
     WHERE NOT s.is_standby
     UNION ALL
    SELECT 'standby', s.role, s.pid, s.xmin_age, NULL, NULL, 'The standby of the WAL sender with ' || s.description, _on_standby, NULL
      FROM sessions s
     WHERE s.is_standby
     UNION ALL
    SELECT 'prepared_transaction', p.role, NULL, NULL, p.xid_age, p.prepared_at,
           format('The prepared transaction %L of role %s in database %s', p.gid, p.role, p.database),
           'Have its transaction manager finish it. If there is none, run in that database, as that role:',
           format('ROLLBACK PREPARED %L;', p.gid)
      FROM jsonb_to_recordset((read_server('prepared')).value)
           AS p (gid text, role text, database text, prepared_at timestamptz, xid_age int)
     UNION ALL
    SELECT 'slot', r.slot, NULL, r.xmin_age, NULL, NULL, format('Replication slot %s', r.slot),
           CASE WHEN r.is_active THEN _on_standby ELSE 'Restart its standby, or drop it as a role with REPLICATION:' END,
           CASE WHEN NOT r.is_active THEN format('SELECT pg_drop_replication_slot(%L);', r.slot) END
      FROM jsonb_to_recordset((read_server('slots')).value) AS r (slot text, is_active boolean, xmin_age int)
  )
  SELECT h.kind, h.name, h.pid, a.transactions,
         a.transactions >= CASE WHEN a.minutes >= 60 THEN 100000 ELSE 1000000 END,
         concat(h.subject, ' has kept dead rows for ', a.minutes || ' minutes and ', a.transactions, ' transactions.'),
         h.advice, h.remedy
    FROM holders h,
         LATERAL (SELECT greatest(h.xid_age, CASE WHEN h.xmin_age > _current_age THEN h.xmin_age END) AS transactions,
                         floor(extract(epoch FROM clock_timestamp() - h.began_at) / 60) AS minutes) a
   WHERE a.transactions IS NOT NULL
   ORDER BY a.transactions DESC, h.began_at, h.pid;
END
$$;
