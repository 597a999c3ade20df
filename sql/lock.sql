-- Decides what an installation, upgrade or repair replaces, and takes its locks.
-- docs/internals/migrations.md explains the gate, and lists the settings that this file reads and writes.
--
-- An attempt to take the locks has three phases:
--
--   1. It waits until the transactions that hold a lock now have ended. It requests no lock meanwhile, so a pg_dump causes no
--      pause. If that took over a second, it waits for the next ones too. Their length raises the limit of phase 3, and above
--      eight seconds this phase repeats.
--   2. It locks the tables that are being vacuumed, in a mode that cancels an autovacuum and blocks no read or write.
--   3. It takes the exclusive locks within two seconds, or releases all of them. The next attempt begins with the relation that
--      it did not get. If that was already the first, the limit doubles, up to eight seconds.
--
-- From the fourth attempt on, it skips the tables and unchanged views that a transaction at the gate has already read. If a
-- migration needs one of them after all, it fails at once, and a broker starts over.
--
-- A waiting session looks for a deadlock once, after deadlock_timeout, and is the victim if it finds one. A cycle through the
-- migrator exists only while the migrator waits. Once it has an exclusive lock, it therefore waits only at times at which
-- pg_locks.waitstart shows that no such check is near, and otherwise polls. It allows for the deadlock_timeout of every role.

-- Replacing a function takes no lock, but replacing a view does.
DO $$
DECLARE
  _damage  jsonb;   -- the rows of damaged_objects(); NULL if that is missing or fails
  _changed text[];  -- files
BEGIN
  PERFORM set_config('pgcursus.replaces', 'everything', true), set_config('pgcursus.paused_at', '', true),
          set_config('pgcursus.intact_views', '{}', true), set_config('pgcursus.kept_views', '', true);
  BEGIN
    SELECT coalesce(jsonb_agg(d), '[]') INTO _damage FROM pgcursus_internal.damaged_objects(true) d;
    RAISE no_data_found;  -- releases its locks
  EXCEPTION WHEN OTHERS THEN
    PERFORM set_config('pgcursus.damage', coalesce(_damage, 'null')::text, true);
  END;
  IF _damage IS NULL THEN
    RETURN;
  END IF;
  _changed := ARRAY(SELECT name
                      FROM pgcursus_internal.schema_files f
                      FULL JOIN jsonb_each_text(current_setting('pgcursus.schema_files')::jsonb) AS w (name, checksum) USING (name)
                     WHERE f.checksum IS DISTINCT FROM w.checksum);
  IF (SELECT max(m.version) FROM pgcursus_internal.schema_migrations m) >= current_setting('pgcursus.schema_version')::int
     AND NOT _damage @> '[{"kind": "view"}]' AND NOT EXISTS (SELECT FROM unnest(_changed) n WHERE starts_with(n, 'views/')) THEN
    PERFORM set_config('pgcursus.replaces', CASE WHEN _changed = '{}' AND _damage = '[]' THEN 'nothing' ELSE 'functions' END, true);
  END IF;
  PERFORM set_config('pgcursus.intact_views', ARRAY(
    SELECT c.oid
      FROM pg_class c
      JOIN pgcursus_internal.schema_files f ON f.name = format('views/%s.sql', c.relname)
     WHERE c.relnamespace IN ('pgcursus'::regnamespace, 'pgcursus_internal'::regnamespace) AND c.relname <> 'applied_migrations'
       AND f.name <> ALL (_changed) AND NOT _damage @> jsonb_build_array(jsonb_build_object('name', c.oid::regclass)))::text, true);
END
$$;

-- Locks all tables and views, in attempts that release everything if they fail.
DO $$
DECLARE
  _database     CONSTANT oid := (SELECT d.oid FROM pg_database d WHERE d.datname = current_database());
  _lock_timeout CONSTANT text := current_setting('lock_timeout');
  _wait_ms      CONSTANT bigint := coalesce(nullif(current_setting('pgcursus.migration_wait_ms', true), '')::bigint, 60000);
  _give_up_at   CONSTANT timestamptz := clock_timestamp() + greatest(_wait_ms, 2000) * interval '1 ms';
  _gate         CONSTANT oid := to_regclass('pgcursus_internal.schema_gate');
  _gates        CONSTANT name[] := '{schema_gate,caller_tickets,queue_positions,outbox_records,delayed_records,queue_deliveries,
                                     batch_storage_guard}';
  _sources      CONSTANT oid[] := current_setting('pgcursus.old_outbox_tables');  -- the application's; see find_old_outboxes.sql
  _owner        CONSTANT text := current_user;
  _delay_limit  CONSTANT interval := interval '8 s';
  _max_delay    interval := interval '2 s';  -- of one attempt
  _detection    record;                      -- the shortest and the longest deadlock_timeout
  _order        oid[];
  _tables       oid[];
  _vacuumed     text;
  _skipped      oid[];
  _relation     oid;
  _holders      text[];
  _blocker      text;
  _is_logged    boolean;
  _saw_begin    boolean;      -- the transactions that are awaited have begun during this attempt
  _waited       interval;
  _began_at     timestamptz;
  _safe_until   timestamptz;  -- no session looks for a deadlock before this time
BEGIN
  IF current_setting('pgcursus.replaces') <> 'everything' OR to_regclass('pgcursus_internal.schema_migrations') IS NULL THEN
    RETURN;
  ELSIF current_setting('transaction_isolation') <> 'read committed' THEN
    RAISE EXCEPTION 'a schema migration requires isolation level READ COMMITTED, because it must see the transactions that it waits for'
      USING ERRCODE = 'object_not_in_prerequisite_state', HINT = 'Run SET TRANSACTION ISOLATION LEVEL READ COMMITTED first.';
  END IF;
  SELECT min(t.timeout) AS shortest, max(t.timeout) AS longest INTO _detection
    FROM (SELECT current_setting('deadlock_timeout')::interval
           UNION ALL
          SELECT regexp_replace(split_part(c, '=', 2), '([0-9]) *$', '\1 ms')::interval
            FROM pg_db_role_setting s, unnest(s.setconfig) c
           WHERE s.setdatabase IN (0, _database) AND starts_with(c, 'deadlock_timeout=')) AS t (timeout);
  -- The order is that of the calls: public views, the gates, internal views and tables. A view is newer than those that it reads.
  SELECT array_agg(c.oid ORDER BY c.relnamespace <> 'pgcursus'::regnamespace, array_position(_gates, c.relname), c.relkind <> 'v',
                                  c.oid DESC),
         array_agg(c.oid) FILTER (WHERE c.relkind = 'r')
    INTO _order, _tables
    FROM pg_class c
   WHERE c.relnamespace IN ('pgcursus'::regnamespace, 'pgcursus_internal'::regnamespace) AND c.relkind IN ('r', 'v');
  _order := _sources || _order;

  <<attempts>>
  FOR _attempt IN 1 .. 1000 LOOP
    -- Wait, without delaying any call, until the present transactions have ended. A pg_dump therefore causes no attempt.
    _began_at := clock_timestamp();
    _holders := NULL;
    _is_logged := false;
    _saw_begin := false;
    LOOP
      _holders := ARRAY(SELECT l.virtualtransaction
                          FROM pg_locks l
                         WHERE l.database = _database AND l.relation = ANY (_order) AND l.granted AND l.mode <> 'SIReadLock'
                           AND l.pid IS DISTINCT FROM pg_backend_pid() AND (_holders IS NULL OR l.virtualtransaction = ANY (_holders))
                         GROUP BY l.virtualtransaction
                        HAVING NOT bool_or(l.mode = 'ShareUpdateExclusiveLock'));  -- a vacuum; see below
      IF _holders = '{}' THEN
        -- Their successors may be as long. An attempt must last longer than those, or it would pause all calls in vain.
        _waited := clock_timestamp() - _began_at;
        EXIT WHEN _waited <= interval '1 s';
        IF _saw_begin AND _waited <= _delay_limit THEN
          _max_delay := least(greatest(_max_delay, _waited * 1.5), _delay_limit);
          EXIT;
        END IF;
        _began_at := clock_timestamp();
        _holders := NULL;
        _saw_begin := true;
        CONTINUE;
      END IF;
      IF NOT _is_logged AND clock_timestamp() > _began_at + interval '1 s' THEN
        PERFORM pg_stat_clear_snapshot();
        SELECT concat_ws(', ', coalesce('process ' || l.pid, 'a prepared transaction'), 'role ' || a.usename,
                         'application ' || nullif(a.application_name, ''), 'since ' || date_trunc('second', a.xact_start))
          INTO _blocker
          FROM pg_locks l LEFT JOIN pg_stat_activity a ON a.pid = l.pid
         WHERE l.virtualtransaction = ANY (_holders)
         ORDER BY a.xact_start
         LIMIT 1;
        CONTINUE WHEN NOT FOUND;
        _is_logged := true;
        RAISE WARNING 'the schema migration is waiting for another transaction, and delays no call meanwhile: %', _blocker;
      END IF;
      EXIT attempts WHEN clock_timestamp() > _give_up_at;
      PERFORM pg_sleep(CASE WHEN _is_logged THEN 0.25 ELSE 0.02 END);
    END LOOP;

    _relation := NULL;
    _skipped := '{}';
    BEGIN
      -- This mode blocks neither reads nor writes. Waiting for it cancels an autovacuum after deadlock_timeout.
      SELECT string_agg(format('ONLY %s', l.relation::regclass), ', ') INTO _vacuumed
        FROM pg_locks l
       WHERE l.database = _database AND l.relation = ANY (_tables) AND l.mode = 'ShareUpdateExclusiveLock';
      IF _vacuumed IS NOT NULL THEN
        PERFORM set_config('lock_timeout', ceil(extract(epoch FROM _detection.longest + interval '1 s') * 1000)::text, true);
        EXECUTE format('LOCK TABLE %s IN SHARE UPDATE EXCLUSIVE MODE', _vacuumed);
      END IF;
      _began_at := clock_timestamp();
      _safe_until := _began_at + _max_delay;  -- a session that holds nothing causes no deadlock
      FOREACH _relation IN ARRAY _order LOOP
        LOOP
          -- A transaction that has read a view and now waits at the gate keeps its locks. The migration may not need them.
          IF _attempt > 3 AND _relation <> _gate AND _relation = ANY (_tables || current_setting('pgcursus.intact_views')::oid[]) THEN
            PERFORM FROM pg_locks held JOIN pg_locks wanted USING (pid, database)
              WHERE database = _database AND held.relation = _relation AND wanted.relation = _gate AND NOT wanted.granted;
            IF FOUND THEN
              _skipped := _skipped || _relation;
              EXIT;
            END IF;
          END IF;
          IF clock_timestamp() >= _safe_until THEN
            SELECT least(_began_at + _max_delay, clock_timestamp() + _detection.shortest / 2,
                         min(l.waitstart) + _detection.shortest * 0.75)
              INTO _safe_until
              FROM pg_locks l
             WHERE l.waitstart > clock_timestamp() - _detection.longest * 1.25;
          END IF;
          BEGIN
            IF clock_timestamp() < _safe_until OR NOT EXISTS (
              SELECT FROM pg_locks l
               WHERE l.database = _database AND l.relation = _relation AND l.mode <> 'SIReadLock' AND l.granted
                 AND l.pid IS DISTINCT FROM pg_backend_pid()) THEN
              PERFORM set_config('lock_timeout', greatest(ceil(extract(epoch FROM _safe_until - clock_timestamp()) * 1000), 1)::text, true);
              -- LOCK TABLE would also lock what a view reads, in an order of its own.
              PERFORM set_config('role', current_setting('pgcursus.migrating_role'), true) WHERE _relation = ANY (_sources);
              EXECUTE format(CASE WHEN _relation = ANY (_tables || _sources) THEN 'LOCK TABLE ONLY %s' ELSE 'ALTER VIEW %s OWNER TO CURRENT_USER' END,
                             _relation::regclass);
              PERFORM set_config('role', _owner, true);
              EXIT;
            END IF;
          EXCEPTION WHEN lock_not_available THEN
            NULL;
          END;
          IF clock_timestamp() >= _began_at + _max_delay THEN
            RAISE lock_not_available;
          ELSIF clock_timestamp() > _safe_until + interval '10 ms' THEN  -- it could not wait for the lock
            PERFORM pg_sleep(0.01);
          END IF;
        END LOOP;
        IF _relation = _order[1] THEN
          _safe_until := _began_at;
        END IF;
      END LOOP;
      -- The migration may request a skipped relation at any moment, so the sessions that hold one must be past their check.
      PERFORM pg_sleep_until(max(wanted.waitstart) + _detection.longest * 1.25)
         FROM pg_locks held JOIN pg_locks wanted USING (pid, database)
        WHERE database = _database AND held.relation = ANY (_skipped)
          AND wanted.waitstart + _detection.longest * 1.25 < clock_timestamp() + _max_delay;
      PERFORM set_config('pgcursus.paused_at', _began_at::text, true),
              set_config('pgcursus.kept_views', (SELECT coalesce(string_agg(format('views/%s.sql', c.relname), ' '), '')
                                                   FROM pg_class c WHERE c.oid = ANY (_skipped) AND c.relkind = 'v'), true),
              set_config('lock_timeout', CASE WHEN _skipped = '{}' THEN _lock_timeout ELSE '1ms' END, true),
              set_config('idle_in_transaction_session_timeout', '10s', true);  -- a frozen client must not keep the locks
      RETURN;
    EXCEPTION WHEN lock_not_available OR deadlock_detected THEN
      _blocker := format('transactions that use %s', _relation::regclass);
    END;

    IF _relation IS NULL THEN
      _blocker := 'a VACUUM or ANALYZE';
    ELSIF _relation = _order[1] THEN  -- the transactions are long
      _max_delay := least(2 * _max_delay, _delay_limit);
    ELSE  -- they are long, or lock it before one of the others
      _order := _relation || array_remove(_order, _relation);
    END IF;
    EXIT WHEN clock_timestamp() > _give_up_at;
    RAISE WARNING 'the schema migration is blocked by %, and will try again', _blocker;
    PERFORM pg_sleep(least(_attempt, 30) + random());
  END LOOP;
  RAISE EXCEPTION 'the schema migration could not lock the tables of pgcursus: it is blocked by %', coalesce(_blocker, 'another transaction')
    USING ERRCODE = 'lock_not_available', HINT = 'Nothing was changed. Try again when that has ended.';
END
$$;
