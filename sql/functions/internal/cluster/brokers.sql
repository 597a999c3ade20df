-- Broker membership: registration, numeric IDs, and the sessions of dead or frozen brokers.
--
-- Problem
--   Brokers share only the database, and each needs to know which of the others are alive. Heartbeats would make an
--   idle cluster write all the time. A frozen broker is harder to handle than a dead one, because its sessions stay
--   open and keep their locks.
--
-- Design
--   register_broker() stores a row in broker_registrations and takes a session-level advisory lock. The broker is alive
--   while that lock is held. registered_brokers() lists the rows, and expire_dead_brokers() deletes those of brokers
--   that do not return. broker_number() gives each advertised address the integer ID that Kafka clients need.
--
--   Every broker calls terminate_stalled_sessions(), which compares the results of broker_sessions() over several
--   calls, and terminates the sessions with which a frozen broker holds locks. See docs/operations/high-availability.md.
--
-- Invariants
--   * At most one session holds a broker ID, through the advisory lock of register_broker().
--   * expire_dead_brokers() never deletes the row of a live broker. register_broker() locks the row before it takes the
--     advisory lock.
--   * An address keeps its number, and no two addresses of one listener share a number (broker_number(),
--     broker_numbers_listener_number_key).
--   * terminate_stalled_sessions() never terminates a running backend. It terminates a commit that waits for a standby
--     only after an earlier call has held back the high watermarks.

-- register_broker: idempotently registers a broker and notifies the others.
--
-- Arguments: _address    the advertised host:port of the first listener.
--            _listeners  the advertised host:port of every listener, by name; NULL for only the default listener.
--            _remote_storage_url  that setting; NULL: none.
--            _incarnation  the random number of the broker's process.
-- Returns:   false if another session holds the ID: that broker is alive, or its failure has not been detected yet.
--            NULL if the transaction is read-only, and the broker has no registration with these listeners.
-- Tables:    broker_registrations (read, written), pg_locks (read).
--
-- The broker is alive for as long as this connection holds its session-level advisory lock. On a read-only server it
-- takes only that lock, so that the brokers still list each other. Housekeeping cannot delete the row meanwhile.
CREATE OR REPLACE FUNCTION pgcursus_internal.register_broker(
  _broker_id text, _address text, _listeners jsonb DEFAULT NULL, _remote_storage_url text DEFAULT NULL,
  _incarnation bigint DEFAULT NULL)
RETURNS boolean
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _lock_key int;
BEGIN
  _listeners := coalesce(_listeners, jsonb_build_object('default', _address));
  IF current_setting('transaction_read_only')::boolean THEN
    SELECT n.lock_key INTO _lock_key FROM broker_registrations n WHERE n.broker_id = _broker_id AND n.listeners = _listeners;
    RETURN pg_try_advisory_lock(lock_class('broker'), _lock_key);
  END IF;
  INSERT INTO broker_registrations (broker_id, address, listeners) VALUES (_broker_id, _address, _listeners)
  ON CONFLICT (broker_id) DO NOTHING;
  -- The row lock keeps housekeeping from deleting the registration meanwhile.
  SELECT n.lock_key INTO _lock_key FROM broker_registrations n WHERE n.broker_id = _broker_id FOR UPDATE;
  IF _lock_key IS NULL THEN
    RETURN false;
  END IF;
  IF EXISTS (SELECT FROM pg_locks l
              WHERE l.locktype = 'advisory' AND l.classid = lock_class('broker') AND l.objsubid = 2
                AND l.objid = _lock_key::oid AND l.granted AND l.pid = pg_backend_pid()) THEN
    RETURN true;
  END IF;
  IF NOT pg_try_advisory_lock(lock_class('broker'), _lock_key) THEN
    RETURN false;
  END IF;
  UPDATE broker_registrations n
     SET address = _address, listeners = _listeners, remote_storage_url = _remote_storage_url,
         incarnation = _incarnation, remote_storage_problem = NULL, lost_at = NULL,
         started_at = CASE WHEN n.incarnation = _incarnation THEN n.started_at ELSE clock_timestamp() END
   WHERE n.broker_id = _broker_id;
  -- NOTIFY takes a global lock, which another commit may hold while it waits for a standby. Skip the notification in
  -- that case: the other brokers also poll the list.
  IF current_setting('synchronous_standby_names') = ''
     OR NOT EXISTS (SELECT FROM pg_locks l WHERE l.locktype = 'object' AND l.classid = 'pg_database'::regclass AND l.objid = 0) THEN
    PERFORM notify_brokers('control', 'brokers');
  END IF;
  RETURN true;
END
$$;

-- listen_for_notifications: subscribes the session to the channels of notify_brokers(), whose names end in _KIND.
--
-- Tables:    cluster_settings (read).
--
-- It is a function so that the secret channel name does not appear in pg_stat_activity.
CREATE OR REPLACE FUNCTION pgcursus_internal.listen_for_notifications()
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _channel pg_catalog.text;
BEGIN
  SELECT s.channel INTO _channel FROM cluster_settings s;
  EXECUTE format('LISTEN %I', _channel || '_control');
  EXECUTE format('LISTEN %I', _channel || '_append');
END
$$;

-- registered_brokers: lists the registered brokers, ordered bytewise by ID.
--
-- Returns:   last_seen is the time when a broker's failure was detected, or else the current time.
-- Tables:    broker_registrations (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.registered_brokers()
RETURNS TABLE (broker_id text, address text, started_at timestamptz, last_seen timestamptz, is_alive boolean,
               listeners jsonb)
LANGUAGE sql VOLATILE SECURITY DEFINER ROWS 10
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT n.broker_id, n.address, n.started_at,
         CASE WHEN live.yes THEN clock_timestamp() ELSE coalesce(n.lost_at, clock_timestamp()) END,
         live.yes, n.listeners
    FROM broker_registrations n
   CROSS JOIN (SELECT live_broker_keys() AS keys) k
   CROSS JOIN LATERAL (SELECT n.lock_key = ANY (k.keys) AS yes) live
   ORDER BY n.broker_id
$$;

-- broker_number: returns the stable numeric broker ID (starting at 1) for an advertised host:port.
--
-- Arguments: _listener   the name of the listener that advertises the address.
--            _listeners  all addresses of the same broker, by listener name.
-- Errors:    serialization_failure above READ COMMITTED if another ID is allocated concurrently.
-- Tables:    broker_numbers (read, written).
--
-- A new address takes the number of another address of its broker, so that the broker has one ID on all listeners, as
-- in Kafka. It gets a new number if that one is taken, as when brokers share a load balancer on only one listener.
CREATE OR REPLACE FUNCTION pgcursus_internal.broker_number(_address text, _listener text DEFAULT 'default',
                                                           _listeners jsonb DEFAULT '{}')
RETURNS int
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _number int;
BEGIN
  LOOP
    SELECT b.number INTO _number FROM broker_numbers b WHERE b.listener = _listener AND b.address = _address;
    IF FOUND THEN
      RETURN _number;
    END IF;
    SELECT min(b.number) INTO _number
      FROM broker_numbers b
     WHERE b.address = _listeners ->> b.listener
       AND NOT EXISTS (SELECT FROM broker_numbers o WHERE o.listener = _listener AND o.number = b.number);
    -- Retry if a concurrent transaction takes the same number.
    INSERT INTO broker_numbers (listener, address, number)
    SELECT _listener, _address, coalesce(_number, max(o.number) + 1, 1) FROM broker_numbers o
        ON CONFLICT DO NOTHING;
  END LOOP;
END
$$;

-- live_incarnations: returns the incarnation of every live broker, for broker/cluster/port_sharing.h.
--
-- Tables:    broker_registrations (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.live_incarnations()
RETURNS SETOF bigint
LANGUAGE sql VOLATILE SECURITY DEFINER ROWS 10
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT n.incarnation
    FROM broker_registrations n
   WHERE n.incarnation IS NOT NULL AND n.lock_key IN (SELECT unnest(live_broker_keys()))
$$;

-- unregister_broker: deletes a broker's registration. Called on the connection that holds it.
--
-- Tables:    broker_registrations, configured_limits (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.unregister_broker(_broker_id text)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  DELETE FROM broker_registrations n WHERE n.broker_id = _broker_id;
  DELETE FROM configured_limits c WHERE c.broker_id = _broker_id;
  PERFORM notify_brokers('control', 'brokers');
END
$$;

-- expire_dead_brokers: housekeeping step that marks dead brokers and deletes them after _expiration_ms.
--
-- Returns:   done  the number of rows changed; more  always false.
-- Tables:    broker_registrations (written).
--
-- A broker that registers again either locks its row first and is seen as alive, or finds it deleted and retries.
CREATE OR REPLACE FUNCTION pgcursus_internal.expire_dead_brokers(_expiration_ms bigint, OUT done bigint, OUT more boolean)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _changed bigint;
BEGIN
  more := false;
  UPDATE broker_registrations n SET lost_at = clock_timestamp()
   WHERE n.lost_at IS NULL AND n.lock_key <> ALL (live_broker_keys());
  GET DIAGNOSTICS done = ROW_COUNT;
  DELETE FROM broker_registrations n
   WHERE n.lost_at < clock_timestamp() - _expiration_ms * interval '1 millisecond'
     AND n.lock_key <> ALL (live_broker_keys());
  GET DIAGNOSTICS _changed = ROW_COUNT;
  done := done + _changed;
END
$$;

-- terminate_stalled_sessions: releases the locks of frozen or disconnected brokers.
--
-- Returns:   one row per session that it tried to terminate; error is NULL on success.
-- Tables:    pg_locks (read), and as broker_sessions() and hold_high_watermarks().
--
-- Every broker calls it every two seconds on the same connection, which keeps its observations in
-- pgcursus.stalled_sessions.
--
-- No PostgreSQL timeout covers a backend that waits for the rest of a pipeline or for its client to read a result. A
-- session that holds a lock is terminated when
--   * its broker has started no statement in any session for three calls (a running broker does so every second); or
--   * it has held an advisory lock and waited for its broker, in the same statement, for five calls.
-- Counting calls instead of seconds prevents a PostgreSQL pause or a clock step from making brokers look frozen.
--
-- Terminating a backend that waits for the standby makes an unreplicated commit visible. One call therefore holds back
-- the high watermarks of its partitions, and the next call terminates it. A running backend is never terminated.
--
-- It runs with the caller's privileges, because a role may terminate its own sessions and the schema's owner may not.
CREATE OR REPLACE FUNCTION pgcursus_internal.terminate_stalled_sessions()
RETURNS TABLE (pid int, application_name text, error text)
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET debug_print_plan = off
AS $$
#print_strict_params off
DECLARE
  -- Per activity: the number of calls for which it has been unchanged, and for which it has held an advisory lock
  -- while waiting for the client.
  _before CONSTANT pg_catalog.jsonb := nullif(current_setting('pgcursus.stalled_sessions', true), '')::jsonb;
  _now    pg_catalog.jsonb;
  _frozen pg_catalog.text[];
  _has_long_wait boolean;
  _commit pg_catalog.record;
BEGIN
  WITH observed AS (
    SELECT s.incarnation, s.activity, coalesce((_before -> s.activity ->> 'unchanged')::int + 1, 0) AS unchanged,
           CASE WHEN s.wait_event_type = 'Client'
                     AND s.pid IN (SELECT l.pid FROM pg_locks l WHERE l.locktype = 'advisory')
                THEN coalesce((_before -> s.activity ->> 'waiting')::int, 0) + 1
                ELSE 0 END AS waiting
      FROM broker_sessions() s)
  SELECT (SELECT jsonb_object_agg(o.activity, jsonb_build_object('unchanged', o.unchanged, 'waiting', o.waiting))
            FROM observed o),
         ARRAY(SELECT o.incarnation FROM observed o GROUP BY o.incarnation HAVING min(o.unchanged) >= 3),
         EXISTS (SELECT FROM observed o WHERE o.waiting >= 5)
    INTO _now, _frozen, _has_long_wait;
  IF _frozen = '{}' AND NOT _has_long_wait THEN
    PERFORM set_config('pgcursus.stalled_sessions', coalesce(_now::text, ''), false);
    RETURN;
  END IF;

  FOR _commit IN
    SELECT s.pid, s.activity
      FROM broker_sessions() s
      JOIN pg_stat_activity a ON a.pid = s.pid
     WHERE s.incarnation = ANY (_frozen) AND a.wait_event = 'SyncRep'
  LOOP
    IF _before -> _commit.activity -> 'is_held' IS NULL THEN
      PERFORM hold_high_watermarks(_commit.pid);
    END IF;
    _now := jsonb_set(_now, ARRAY[_commit.activity, 'is_held'], 'true');
  END LOOP;
  PERFORM set_config('pgcursus.stalled_sessions', coalesce(_now::text, ''), false);

  -- Terminate lock waiters first. Otherwise they could acquire the lock and commit while being terminated.
  FOR pid, application_name IN
    SELECT s.pid, s.application_name
      FROM broker_sessions() s
     WHERE (s.incarnation = ANY (_frozen) AND s.wait_event_type IN ('Client', 'Lock')
            AND s.pid IN (SELECT l.pid FROM pg_locks l))
        OR ((_now -> s.activity ->> 'waiting')::int >= 5 AND s.wait_event_type = 'Client'
            AND s.pid IN (SELECT l.pid FROM pg_locks l WHERE l.locktype = 'advisory'))
        OR (_before -> s.activity ? 'is_held' AND _now -> s.activity ? 'is_held')
     ORDER BY s.wait_event_type <> 'Lock'
  LOOP
    BEGIN
      PERFORM pg_terminate_backend(pid);
      error := NULL;
    EXCEPTION WHEN insufficient_privilege THEN
      error := SQLERRM;
    END;
    RETURN NEXT;
  END LOOP;
END
$$;

-- broker_sessions: lists the brokers' sessions in this database, as far as pg_stat_activity shows them to the caller.
--
-- Returns:   incarnation identifies one run of a broker process; activity changes with each statement.
-- Tables:    pg_stat_activity (read).
--
-- A broker prefixes each statement with a comment that holds its incarnation and the backend's PID
-- (broker/db/connect.c). A reused PID, a restarted broker or a statement pasted into psql therefore cannot be mistaken
-- for it.
--
-- Every broker scans the sessions of all brokers, so this avoids regexp_match(), whose captures are slow.
CREATE OR REPLACE FUNCTION pgcursus_internal.broker_sessions()
RETURNS TABLE (pid int, incarnation text, activity text, application_name text, wait_event_type text)
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  RETURN QUERY
  SELECT a.pid, t.incarnation, a.pid || ' ' || extract(epoch FROM a.query_start), a.application_name, a.wait_event_type
    FROM pg_stat_activity a
   CROSS JOIN LATERAL (SELECT split_part(a.query, ' ', 3) AS incarnation) t
   WHERE a.datname = current_database() AND t.incarnation ~ '^[0-9a-f]+$'
     AND starts_with(a.query, format('/* broker %s pid %s */', t.incarnation, a.pid));
END
$$;
