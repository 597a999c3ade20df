-- Truncating a storage table without disturbing its readers.
--
-- Problem
--   TRUNCATE ignores snapshots. A transaction whose snapshot is older than a move would find its records in neither table. TRUNCATE
--   also needs an exclusive lock, and all readers would queue behind it while it waits for a long query. A standby replays that
--   lock, and cancels the queries that conflict with it.
--
-- Design
--   truncate_storage_table() waits until old_snapshots() finds no session, standby or replication slot from before the table's
--   release. SQL sessions reach the tables through the view batch_storage_guard. lock_storage_guard() locks that view first, so
--   waiting for them does not block the brokers. may_lock_out_standbys() postpones the lock while a standby is reading.
--
--   A standby without hot_standby_feedback reports no snapshot. The view therefore calls check_storage_snapshot(), which raises an
--   error instead of returning too few records.
--
-- Invariants
--   * Only a released table is truncated.
--   * A reader either sees all records of its snapshot, or gets an error.
--   * No lock is awaited for longer than housekeeping's lock_timeout.

-- truncate_storage_table: truncates a released storage table, unless a snapshot may still need it or a transaction has
-- locked it.
--
-- Arguments: _storage  its row of storage_tables, in state released.
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    storage_tables (written), the storage table (truncated), and as lock_storage_guard().
--
-- The first attempt sets released_xid and released_at. Values restored from a dump may be in this server's future; they
-- are replaced, or truncation would wait until the server had caught up.
--
-- TRUNCATE waits for the brokers' running queries, and blocks new ones, up to the lock_timeout of
-- maintain_storage_tables(). It is then retried later; pg_dump may hold its locks for hours.
CREATE OR REPLACE FUNCTION pgcursus_internal.truncate_storage_table(_storage pgcursus_internal.storage_tables)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  _storage.released_xid := least(_storage.released_xid, pg_current_xact_id()::text::bigint);
  _storage.released_at := least(_storage.released_at, clock_timestamp());
  IF EXISTS (SELECT FROM old_snapshots(_storage.released_xid, _storage.released_at)) THEN
    PERFORM postpone_truncation(_storage, interval '1 second');
  -- A transaction on a standby may have begun after the release.
  ELSIF (CASE WHEN _storage.released_at < clock_timestamp() - interval '30 s' THEN NOT may_lock_out_standbys() END) THEN
    PERFORM postpone_truncation(_storage, interval '1 second');
  ELSIF NOT lock_storage_guard() THEN
    PERFORM postpone_truncation(_storage, interval '1 second');
  ELSE
    PERFORM 'PRAGMA:disable:security_warnings';  -- plpgsql_check cannot see that a regclass is quoted
    PERFORM repay_disk_space(storage_table_size(_storage.table_number));
    EXECUTE format('TRUNCATE ONLY %s', storage_table(_storage.table_number));
    DELETE FROM storage_tables s WHERE s.table_number = _storage.table_number;
    INSERT INTO storage_tables (table_number) VALUES (_storage.table_number);
  END IF;
EXCEPTION WHEN lock_not_available THEN
  PERFORM postpone_truncation(_storage, interval '5 seconds');
END
$$;

-- truncate_released_tables: truncates the released storage tables, due or not, if this transaction holds the guard
-- lock.
--
-- Arguments: _min_age  skip tables whose first truncation attempt is more recent than this.
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    storage_tables (read), and as truncate_storage_table().
--
-- Acquiring the guard delays SQL sessions, so each acquisition is used for all the work that needs it. Otherwise
-- rotation, which comes first, could use every one.
CREATE OR REPLACE FUNCTION pgcursus_internal.truncate_released_tables(_min_age interval)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  IF EXISTS (SELECT
               FROM pg_locks l
              WHERE l.pid = pg_backend_pid() AND l.relation = 'batch_storage_guard'::regclass
                AND l.mode = 'AccessExclusiveLock') THEN
    PERFORM truncate_storage_table(s)
       FROM storage_tables s
      WHERE s.state = 'released' AND least(s.released_at, now()) <= now() - _min_age
      ORDER BY s.table_number;
  END IF;
END
$$;

-- check_storage_snapshot: rejects a snapshot whose records were in a storage table that has since been truncated.
--
-- Arguments: none.
-- Returns:   true.
-- Errors:    serialization_failure.
-- Tables:    storage_tables, pg_class (read).
--
-- Call it through the view batch_storage_guard, whose lock prevents further truncation, also on a standby.
--
-- TRUNCATE is not MVCC-safe (PostgreSQL manual, "Caveats" in "Concurrency Control"). truncate_storage_table() waits for
-- the snapshots that the primary knows. This check covers the others: those on a standby without feedback, and those
-- that were imported. TRUNCATE gives a table a new file, so the snapshot's pg_class row then names the old one.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_storage_snapshot()
RETURNS boolean
LANGUAGE plpgsql STABLE SECURITY DEFINER PARALLEL RESTRICTED
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _table pg_catalog.name;
BEGIN
  SELECT c.relname INTO _table
    FROM pg_class c
   WHERE c.oid = ANY (ARRAY(SELECT storage_table(s.table_number)::oid
                              FROM storage_tables s
                             WHERE s.state <> 'released'))
     AND c.relfilenode <> pg_relation_filenode(c.oid);
  IF FOUND THEN
    RAISE EXCEPTION USING ERRCODE = 'serialization_failure',
      MESSAGE = format('snapshot too old: table "%s" was truncated after the snapshot was taken', _table),
      HINT = 'Run the transaction again. On a standby, hot_standby_feedback = on makes the primary keep the table.';
  END IF;
  RETURN true;
END
$$;

-- lock_storage_guard: locks SQL sessions out of the storage tables until the transaction ends.
--
-- Arguments: none.
-- Returns:   whether the lock on batch_storage_guard was acquired. If not, call it again in a later transaction.
-- Errors:    none.
-- Tables:    batch_storage_guard (locked), housekeeping_progress (written).
--
-- SQL sessions keep their locks on the storage tables until they commit, so overlapping transactions never leave a
-- moment for TRUNCATE or for replacing newest_batches. Waiting for those locks directly would queue the brokers'
-- appends too. Waiting for the guard queues only SQL sessions that are about to use the tables, until the running ones
-- have ended.
--
-- That is useless while a long transaction holds the guard. So the first attempt is brief and records the holders, and
-- a later attempt waits only once all of them have ended. A wait that times out is not repeated for a minute. The
-- timeout is below the statement_timeout of the housekeeping connection.
CREATE OR REPLACE FUNCTION pgcursus_internal.lock_storage_guard()
RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET lock_timeout = '100ms'
AS $$
#print_strict_params off
DECLARE
  _now   CONSTANT timestamptz := clock_timestamp();
  _pass  housekeeping_progress;
  _waits boolean;
BEGIN
  SELECT p.* INTO STRICT _pass FROM housekeeping_progress p WHERE p.task = 'storage_tables';
  IF _pass.guard_holders && lock_holders('batch_storage_guard') THEN
    RETURN false;
  END IF;
  _waits := _pass.guard_holders IS NOT NULL
            AND (_pass.guard_timed_out_at BETWEEN _now - interval '1 minute' AND _now) IS NOT TRUE;
  IF _waits THEN
    SET LOCAL lock_timeout = '8s';
  END IF;
  LOCK TABLE batch_storage_guard IN ACCESS EXCLUSIVE MODE;
  UPDATE housekeeping_progress p SET guard_holders = NULL WHERE p.task = 'storage_tables' AND p.guard_holders IS NOT NULL;
  RETURN true;
EXCEPTION WHEN lock_not_available OR deadlock_detected THEN
  UPDATE housekeeping_progress p
     SET guard_holders = lock_holders('batch_storage_guard'),
         guard_timed_out_at = CASE WHEN _waits THEN clock_timestamp() ELSE p.guard_timed_out_at END
   WHERE p.task = 'storage_tables';
  RETURN false;
END
$$;

-- may_lock_out_standbys: decides whether housekeeping may now take an exclusive lock that the standbys replay.
--
-- Returns:   false while a standby may be running a pg_dump or a long query. Ask again in a later transaction.
-- Tables:    housekeeping_progress (written), pg_replication_slots (read), and as session_snapshots().
--
-- Such a lock cancels a transaction on the standby that has read the table or view, and the primary cannot see its locks.
-- It sees only the oldest snapshot, which a standby with hot_standby_feedback reports every ten seconds. The function
-- therefore notes the current transaction ID, and waits until all reported snapshots are newer. If that took long, another
-- transaction may have begun meanwhile, so it starts again.
--
-- It does not wait if the disk or max_storage_bytes is exhausted. Transactions may always overlap, so after two hours
-- it allows all locks for a few minutes.
CREATE OR REPLACE FUNCTION pgcursus_internal.may_lock_out_standbys()
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _report_delay CONSTANT interval := interval '30 s';  -- with the pauses between two steps
  _max_wait     CONSTANT interval := interval '2 hours';
  _exemption    CONSTANT interval := interval '10 minutes';
  _now          CONSTANT timestamptz := clock_timestamp();
  _xid          CONSTANT bigint := pg_current_xact_id()::text::bigint;
  _oldest       CONSTANT bigint := _xid - greatest((SELECT max(s.xmin_age) FROM session_snapshots() s WHERE s.is_standby),
                                                   (SELECT max(age(r.xmin)) FROM pg_replication_slots r WHERE r.active));
  _pass         housekeeping_progress;
BEGIN
  IF _oldest IS NULL OR pg_sequence_last_value('storage_over_limit') > 0 OR is_disk_full() OR is_reserve_released() THEN
    RETURN true;
  END IF;
  SELECT p.* INTO STRICT _pass FROM housekeeping_progress p WHERE p.task = 'storage_tables';
  IF _oldest >= _pass.standby_xid AND _pass.standby_checked_at BETWEEN _now - _report_delay AND _now THEN
    UPDATE housekeeping_progress p SET standby_busy_since = NULL WHERE p.task = 'storage_tables' AND p.standby_busy_since IS NOT NULL;
    RETURN true;
  END IF;
  IF _pass.standby_busy_since < _now - _max_wait - _exemption THEN  -- that was an earlier wait
    UPDATE housekeeping_progress p SET standby_busy_since = _now WHERE p.task = 'storage_tables' RETURNING p.* INTO _pass;
  END IF;
  IF (_pass.standby_xid BETWEEN _oldest + 1 AND _xid) IS NOT TRUE THEN  -- also after a restore, which changes the IDs
    UPDATE housekeeping_progress p
       SET (standby_xid, standby_checked_at, standby_busy_since) = (_xid, _now, least(p.standby_busy_since, _now))
     WHERE p.task = 'storage_tables';
  END IF;
  RETURN (_pass.standby_busy_since < _now - _max_wait) IS TRUE;
END
$$;

-- old_snapshots: the sessions, standbys and replication slots whose snapshots may predate a point in time.
--
-- Arguments: _before_xid, _before_time  a transaction ID (xid8) and the time at that point.
-- Returns:   a description of each, for the log.
-- Errors:    none.
-- Tables:    pg_replication_slots, housekeeping_settings (read), and as session_snapshots().
--
-- The rule is that of VACUUM: an xmin below _before_xid counts. A standby with hot_standby_feedback reports its xmin
-- through its WAL sender or its slot. There is one exception. A long write transaction, in any database, gives every
-- new snapshot its id as xmin; so a session does not count if it started after _before_time and has the current xmin.
-- Without pg_read_all_stats the start is unknown, and the session counts.
--
-- The standby of an inactive slot may never return, so that slot counts only for a small part of max_erasure_delay_ms.
CREATE OR REPLACE FUNCTION pgcursus_internal.old_snapshots(_before_xid bigint, _before_time timestamptz)
RETURNS SETOF text
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  -- age() counts from the id of this transaction.
  _xid         CONSTANT bigint := pg_current_xact_id()::text::bigint;
  _current_age CONSTANT int := age(pg_snapshot_xmin(pg_current_snapshot())::xid);
BEGIN
  RETURN QUERY
  SELECT s.description
    FROM session_snapshots() s
   WHERE _xid - s.xmin_age < _before_xid
     AND (s.is_standby OR (s.began_at > _before_time AND s.xmin_age <= _current_age) IS NOT TRUE)
   UNION ALL
  SELECT format('replication slot "%s"', r.slot_name)
    FROM pg_replication_slots r, housekeeping_settings h
   WHERE _xid - age(r.xmin) < _before_xid
     AND (r.active OR _before_time > clock_timestamp() - bounded_interval(h.max_erasure_delay_ms) / 32);
END
$$;

-- session_snapshots: the other sessions and WAL senders whose snapshots or writes keep dead rows of this database.
--
-- Returns:   pid, role; description  the process and its role and application, for messages;
--            is_standby  a WAL sender, which reports the xmin of a standby that has hot_standby_feedback and no slot;
--            database, state, began_at  those of its transaction. The last two are NULL without pg_read_all_stats;
--            xmin_age  the age of its snapshot, in transactions; NULL if it has none, or is in another database;
--            xid_age   that of its transaction ID; NULL if it has not written.
-- Errors:    none.
-- Tables:    pg_stat_activity, pg_stat_progress_vacuum (read).
--
-- A transaction that has written counts in any database, because every new snapshot has its ID as xmin.
CREATE OR REPLACE FUNCTION pgcursus_internal.session_snapshots()
RETURNS TABLE (pid int, role text, description text, is_standby boolean, database text, state text, began_at timestamptz,
               xmin_age int, xid_age int)
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  PERFORM pg_stat_clear_snapshot();
  RETURN QUERY
  SELECT a.pid, a.usename::text, format('pid %s (%s)', a.pid, concat_ws(', ', a.usename, nullif(a.application_name, ''))),
         a.datid IS NULL, a.datname::text, a.state, a.xact_start, s.xmin_age, age(a.backend_xid)
    FROM pg_stat_activity a,
         LATERAL (SELECT CASE WHEN a.datid IS NULL OR a.datname = current_database() THEN age(a.backend_xmin) END) AS s (xmin_age)
   WHERE (s.xmin_age IS NOT NULL OR a.backend_xid IS NOT NULL)
     AND a.pid <> pg_backend_pid()
     AND a.usesysid IS NOT NULL  -- not autovacuum
     AND a.pid NOT IN (SELECT v.pid FROM pg_stat_progress_vacuum v);
END
$$;

-- truncation_blockers: describes the transactions and replication slots that keep the removed rows of a storage table.
--
-- Arguments: _storage  its row of storage_tables, in state released or moving, or in step delete.
-- Returns:   a comma-separated list; NULL if there are none.
-- Errors:    none.
-- Tables:    pg_locks, pg_stat_activity (read), and as old_snapshots().
CREATE OR REPLACE FUNCTION pgcursus_internal.truncation_blockers(_storage pgcursus_internal.storage_tables)
RETURNS text
LANGUAGE sql VOLATILE
AS $$
  SELECT string_agg(h.holder, ', ')
    FROM (SELECT old_snapshots(coalesce(_storage.released_xid, _storage.move_xid), coalesce(_storage.released_at, _storage.move_checked_at))
           UNION
          SELECT coalesce('pid ' || l.pid || ' (' || concat_ws(', ', a.usename, nullif(a.application_name, '')) || ')',
                          'a prepared transaction')
            FROM pg_locks l
            LEFT JOIN pg_stat_activity a USING (pid)
           WHERE _storage.state = 'released'
             AND l.virtualtransaction = ANY (lock_holders(storage_table(_storage.table_number))
                                             || lock_holders('batch_storage_guard'))) AS h (holder)
$$;

-- lock_holders: the other transactions that hold a lock on a relation.
--
-- Arguments: _relation.
-- Returns:   their virtual transaction ids; an empty array when there is none.
-- Errors:    none.
-- Tables:    pg_locks (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.lock_holders(_relation regclass)
RETURNS text[]
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN (SELECT coalesce(array_agg(DISTINCT l.virtualtransaction), '{}')
            FROM pg_locks l
           WHERE l.relation = _relation AND l.granted AND l.pid IS DISTINCT FROM pg_backend_pid()
             AND l.database = (SELECT d.oid FROM pg_database d WHERE d.datname = current_database()));
END
$$;

-- postpone_truncation (private): postpones the truncation of a storage table, and reports the blockers every five minutes.
--
-- Arguments: _storage  its row of storage_tables, in state released; _pause  the minimum delay.
-- Returns:   nothing.
-- Errors:    a warning, which brokers log, because disk usage grows meanwhile.
-- Tables:    storage_tables (written).
--
-- Retries back off to one a minute: each leaves a dead row version that the same old snapshot keeps.
CREATE OR REPLACE FUNCTION pgcursus_internal.postpone_truncation(_storage pgcursus_internal.storage_tables, _pause interval)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _now   CONSTANT timestamptz := clock_timestamp();
  _since CONSTANT timestamptz := coalesce(_storage.kept_since, _now);
  _next  CONSTANT timestamptz := _now + least(greatest(_pause, (_now - _since) / 16), interval '1 minute');
  _table CONSTANT regclass := storage_table(_storage.table_number);
BEGIN
  IF date_bin('5 minutes', _next, _since) > greatest(_storage.due_at, _since) THEN
    RAISE WARNING '% (%) cannot be truncated until these transactions end: %', _table, pg_size_pretty(_storage.byte_count),
      truncation_blockers(_storage);
  END IF;
  UPDATE storage_tables s
     SET (due_at, kept_since, released_xid, released_at) = (_next, _since, _storage.released_xid, _storage.released_at)
   WHERE s.table_number = _storage.table_number;
END
$$;
