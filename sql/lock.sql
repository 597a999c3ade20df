-- Decides what an installation, upgrade or repair replaces, and takes its locks. It runs after prepare.sql.
-- docs/internals/migrations.md explains it, and lists the settings that it reads and writes.

-- Replacing a function takes no lock, but replacing a view does.
DO $$
DECLARE
  _kinds text[];
BEGIN
  PERFORM set_config('pgcursus.replaces', 'everything', true), set_config('pgcursus.paused_at', '', true);
  IF to_regproc('pgcursus_internal.damaged_objects') IS NULL OR to_regproc('pgcursus_internal.catalog_objects') IS NULL THEN
    RETURN;
  ELSIF (SELECT max(m.version) FROM pgcursus_internal.schema_migrations m) < current_setting('pgcursus.schema_version')::int THEN
    RETURN;
  END IF;
  _kinds := ARRAY(SELECT CASE WHEN starts_with(name, 'views/') THEN 'view' ELSE 'function' END
                    FROM pgcursus_internal.schema_files f
                    FULL JOIN jsonb_each_text(current_setting('pgcursus.schema_files')::jsonb) AS w (name, checksum) USING (name)
                   WHERE f.checksum IS DISTINCT FROM w.checksum
                   UNION
                  SELECT d.kind FROM pgcursus_internal.damaged_objects(true) d);
  IF 'view' <> ALL (_kinds) THEN
    PERFORM set_config('pgcursus.replaces', CASE WHEN _kinds = '{}' THEN 'nothing' ELSE 'functions' END, true);
  END IF;
END
$$;

-- An upgrade ends the service of the running brokers, so it needs the operator's consent. Those of 0.3.0 and earlier would
-- not notice it. A frozen broker has lost its registration, but not its other sessions. Those of a stopped broker end in a
-- moment.
DO $$
DECLARE
  _has_gate CONSTANT boolean := to_regclass('pgcursus_internal.schema_gate') IS NOT NULL;
  _brokers  text;
BEGIN
  IF to_regclass('pgcursus_internal.schema_migrations') IS NULL THEN
    RETURN;
  ELSIF (SELECT max(m.version) FROM pgcursus_internal.schema_migrations m) >= current_setting('pgcursus.schema_version')::int THEN
    RETURN;
  ELSIF _has_gate AND nullif(current_setting('pgcursus.replace_brokers', true), '')::boolean THEN
    RETURN;
  END IF;
  -- From now on, a new session of a broker waits in check_log_epoch(), and then sees the new version.
  LOCK TABLE pgcursus_internal.schema_migrations IN EXCLUSIVE MODE;
  SELECT string_agg(b.broker_id, ', ' ORDER BY b.broker_id) INTO _brokers
    FROM pgcursus_internal.broker_registrations b
   WHERE b.lock_key = ANY (pgcursus_internal.live_broker_keys());
  FOR _attempt IN 1 .. CASE WHEN _brokers IS NULL THEN 40 ELSE 0 END LOOP
    PERFORM pg_stat_clear_snapshot();
    -- The operator can change the application name, and the tag is visible only with pg_read_all_stats.
    SELECT string_agg(format('session %s (%s)', a.pid, a.application_name), ', ' ORDER BY a.pid) INTO _brokers
      FROM pg_stat_activity a
     WHERE a.datname = current_database()
       AND (a.application_name ~ '^pgcursus (?!worker$)' OR a.pid IN (SELECT s.pid FROM pgcursus_internal.broker_sessions() s))
       AND has_function_privilege(a.usesysid, 'pgcursus_internal.register_broker'::regproc, 'EXECUTE');
    EXIT WHEN _brokers IS NULL;
    PERFORM pg_sleep(0.05);
  END LOOP;
  IF _brokers IS NOT NULL THEN
    RAISE EXCEPTION 'cannot upgrade the schema while brokers of an older version are running: %', _brokers
      USING ERRCODE = 'object_in_use',
            HINT = CASE WHEN _has_gate THEN 'Start a broker of the new version with --replace-brokers, or stop all brokers.'
                        ELSE 'Stop all brokers, and then start those of the new version. Brokers of 0.3.0 and earlier cannot be replaced while they run.' END;
  END IF;
END
$$;

-- Locks all tables and views, in attempts that release everything if they fail.
DO $$
DECLARE
  _database     CONSTANT oid := (SELECT d.oid FROM pg_database d WHERE d.datname = current_database());
  _lock_timeout CONSTANT text := current_setting('lock_timeout');
  _wait_ms      CONSTANT bigint := coalesce(nullif(current_setting('pgcursus.migration_wait_ms', true), '')::bigint, 60000);
  _give_up_at   CONSTANT timestamptz := clock_timestamp() + greatest(_wait_ms, 2000) * interval '1 ms';
  _detection    CONSTANT interval := current_setting('deadlock_timeout')::interval;
  -- Releases 0.2.0 and 0.3.0 have no schema_gate. Their calls are stopped at the other gates, where they may already have read
  -- some of the unlocked tables. No later migration changes those.
  _is_old       CONSTANT boolean := to_regclass('pgcursus_internal.schema_gate') IS NULL
                                    AND to_regclass('pgcursus_internal.caller_tickets') IS NOT NULL;
  _gates        CONSTANT name[] := '{schema_gate,caller_tickets,queue_positions,outbox_records,delayed_records,queue_deliveries,
                                     batch_storage_guard}';
  _unlocked     CONSTANT name[] := '{acl_entries,broker_limits,cluster_settings,connector_steps,group_configs,group_definitions,
                                     topic_defaults,topic_definitions}';
  _max_delay    interval := interval '2 s';  -- of one attempt
  _order        oid[];
  _other_order  oid[];
  _tables       oid[];
  _relation     oid;
  _holders      text[];
  _blocker      text;
  _began_at     timestamptz;
  _safe_until   timestamptz;  -- no session looks for a deadlock before this time
BEGIN
  IF current_setting('pgcursus.replaces') <> 'everything' OR to_regclass('pgcursus_internal.schema_migrations') IS NULL THEN
    RETURN;
  END IF;
  -- The order is that of the calls: public views, the gates, internal views and tables. A view is newer than those that it reads.
  SELECT array_agg(c.oid ORDER BY c.relnamespace <> 'pgcursus'::regnamespace, array_position(_gates, c.relname), c.relkind <> 'v',
                                  c.oid DESC),
         array_agg(c.oid) FILTER (WHERE c.relkind = 'r')
    INTO _order, _tables
    FROM pg_class c
   WHERE c.relnamespace IN ('pgcursus'::regnamespace, 'pgcursus_internal'::regnamespace) AND c.relkind IN ('r', 'v')
     AND NOT (_is_old AND c.relname = ANY (_unlocked));
  -- With ACLs, an old acknowledge() reads its ticket after queue_deliveries. Every other attempt lets it do so.
  _other_order := array_remove(_order, to_regclass('pgcursus_internal.caller_tickets')::oid);

  <<attempts>>
  FOR _attempt IN 1 .. 1000 LOOP
    -- Wait, without delaying any call, until the present transactions have ended. A pg_dump therefore causes no attempt.
    _began_at := clock_timestamp();
    _holders := NULL;
    _blocker := NULL;
    LOOP
      _holders := ARRAY(SELECT l.virtualtransaction
                          FROM pg_locks l
                         WHERE l.database = _database AND l.relation = ANY (_order) AND l.granted AND l.mode <> 'SIReadLock'
                           AND l.pid IS DISTINCT FROM pg_backend_pid() AND (_holders IS NULL OR l.virtualtransaction = ANY (_holders))
                         GROUP BY l.virtualtransaction
                        HAVING NOT bool_or(l.mode = 'ShareUpdateExclusiveLock'));  -- a vacuum; see below
      EXIT WHEN _holders = '{}';
      IF _blocker IS NULL AND clock_timestamp() > least(_began_at + interval '1 s', _give_up_at) THEN
        PERFORM pg_stat_clear_snapshot();
        SELECT concat_ws(', ', coalesce('process ' || l.pid, 'a prepared transaction'), 'role ' || a.usename,
                         'application ' || nullif(a.application_name, ''), 'since ' || date_trunc('second', a.xact_start))
          INTO _blocker
          FROM pg_locks l LEFT JOIN pg_stat_activity a ON a.pid = l.pid
         WHERE l.virtualtransaction = ANY (_holders)
         ORDER BY a.xact_start
         LIMIT 1;
        CONTINUE WHEN NOT FOUND;
        RAISE WARNING 'the schema migration is waiting for another transaction, and delays no call meanwhile: %', _blocker;
      END IF;
      EXIT attempts WHEN clock_timestamp() > _give_up_at;
      PERFORM pg_sleep(CASE WHEN _blocker IS NULL THEN 0.02 ELSE 0.25 END);
    END LOOP;

    _relation := NULL;
    BEGIN
      -- This mode blocks no call. Waiting for it cancels an autovacuum after deadlock_timeout.
      PERFORM set_config('lock_timeout', ceil(extract(epoch FROM _detection + interval '1 s') * 1000)::text, true);
      EXECUTE format('LOCK TABLE %s IN SHARE UPDATE EXCLUSIVE MODE', array_to_string(_tables::regclass[], ', '));
      _began_at := clock_timestamp();
      _safe_until := _began_at + _max_delay;  -- a session that holds nothing causes no deadlock
      FOREACH _relation IN ARRAY _order LOOP
        LOOP
          IF clock_timestamp() >= _safe_until THEN
            SELECT least(_began_at + _max_delay, clock_timestamp() + _detection / 2, min(l.waitstart) + _detection * 0.75)
              INTO _safe_until
              FROM pg_locks l
             WHERE l.waitstart > clock_timestamp() - _detection * 1.25;
          END IF;
          BEGIN
            IF clock_timestamp() < _safe_until OR NOT EXISTS (
              SELECT FROM pg_locks l
               WHERE l.database = _database AND l.relation = _relation AND l.mode <> 'SIReadLock' AND l.granted
                 AND l.pid IS DISTINCT FROM pg_backend_pid()) THEN
              PERFORM set_config('lock_timeout', greatest(ceil(extract(epoch FROM _safe_until - clock_timestamp()) * 1000), 1)::text, true);
              -- LOCK TABLE would also lock what a view reads, in an order of its own.
              EXECUTE format(CASE WHEN _relation = ANY (_tables) THEN 'LOCK TABLE ONLY %s' ELSE 'ALTER VIEW %s OWNER TO CURRENT_USER' END,
                             _relation::regclass);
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
      PERFORM set_config('lock_timeout', _lock_timeout, true), set_config('pgcursus.paused_at', _began_at::text, true);
      RETURN;
    EXCEPTION WHEN lock_not_available OR deadlock_detected THEN
      _blocker := format('transactions that use %s', _relation::regclass);
    END;

    IF _relation IS NULL THEN
      _blocker := 'a VACUUM or ANALYZE';
    ELSIF _relation = _order[1] THEN  -- the transactions are long
      _max_delay := least(2 * _max_delay, interval '8 s');
    ELSE  -- they are long, or lock it before one of the others
      _order := _relation || array_remove(_order, _relation);
    END IF;
    IF _is_old THEN
      SELECT _other_order, _order INTO _order, _other_order;
    END IF;
    EXIT WHEN clock_timestamp() > _give_up_at;
    RAISE WARNING 'the schema migration is blocked by %, and will try again', _blocker;
    PERFORM pg_sleep(least(_attempt, 30) + random());
  END LOOP;
  RAISE EXCEPTION 'the schema migration could not lock the tables of pgcursus: it is blocked by %', coalesce(_blocker, 'another transaction')
    USING ERRCODE = 'lock_not_available', HINT = 'Nothing was changed. Try again when that has ended.';
END
$$;
