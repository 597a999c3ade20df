-- The stand-in: a caller of maintain() that does a broker's background work while no broker is live.
--
-- Problem
--   An application that only uses SQL should not have to run a broker. Its workers may connect through a pooler in transaction
--   mode, so they can keep neither a session's advisory lock nor any state in a session. Any of them may die at any time.
--
-- Design
--   One caller has a lease in stand_in_leases, which each of its calls renews. The same row has the schedule of the relay
--   (outbox/relay_schedule.sql) and the next housekeeping task. run_stand_in() does one short piece of work for each call, and
--   tells the caller how long to wait. The work is the same as a broker's.
--
--   The tables are unlogged, so a call that finds no work writes no WAL for them. After a crash, the next caller begins anew.
--
-- Invariants
--   * The lease changes only under the relay's advisory lock, which a relaying broker holds for its whole session.
--   * A call runs a housekeeping task only if the relay has done nothing, because their commits wait for different things.
--   * A step that fails is rolled back alone, and its error's message does not reach the caller, because it may quote a record.
--   * No custom setting that a step reads comes from the caller, or is left in the session (clear_relay_settings()).

-- begin_stand_in: gives the lease to a caller of maintain(), and does what a broker does at startup.
--
-- Arguments: _worker  the caller, which holds the relay's advisory lock.
-- Errors:    active_sql_transaction if a log epoch has to begin in a subtransaction;
--            object_not_in_prerequisite_state during a restore.
-- Tables:    stand_in_leases, stand_in_tasks (written), and as the functions it calls.
--
-- Every step is due at once, and the relay polls, whatever state its predecessor has left. On a full disk it only releases
-- the reserve, and the next call tries again.
CREATE OR REPLACE FUNCTION pgcursus_internal.begin_stand_in(_worker text)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _version CONSTANT bigint := coalesce((stand_in_lease()).version, 0) + 1;
BEGIN
  BEGIN
    PERFORM check_initial_rows();
    PERFORM check_log_epoch();
    PERFORM raise_sequences();
    DELETE FROM stand_in_leases;
    INSERT INTO stand_in_leases (version, worker, expires_at, schedule)
    VALUES (_version, _worker, clock_timestamp() + stand_in_lease_time(), take_over_relay(_is_stand_in => true));
    PERFORM set_config('synchronous_commit', 'local', true);
    DELETE FROM stand_in_tasks;
    INSERT INTO stand_in_tasks (name) SELECT t.name FROM housekeeping_tasks() t WHERE 'needs_broker' <> ALL (t.flags);
  EXCEPTION WHEN disk_full OR internal_error THEN
    IF (CASE WHEN is_full_disk_error(SQLSTATE, SQLERRM) THEN release_disk_reserve() END) THEN
      RETURN;
    END IF;
    RAISE;
  END;
  -- The marker of a new log epoch is valid only if the top-level transaction has written it. Its page exists now.
  UPDATE log_epoch_marker SET written_by = DEFAULT WHERE log_epoch_is_over();
  IF log_epoch_is_over() THEN
    RAISE EXCEPTION USING ERRCODE = 'active_sql_transaction', MESSAGE = 'maintain() cannot begin a log epoch in a subtransaction';
  END IF;
END
$$;

-- run_stand_in: does the work of one call of maintain() for the holder of the lease, and renews the lease.
--
-- Arguments: _lease  from stand_in_lease(). The caller holds the relay's advisory lock, and has written nothing.
-- Returns:   as maintain().
-- Errors:    as run_relay().
-- Tables:    housekeeping_settings (read), and as the functions it calls.
--
-- The relay goes first. If it has work while a task is due, the task gets the next call to itself.
CREATE OR REPLACE FUNCTION pgcursus_internal.run_stand_in(
  _lease pgcursus_internal.stand_in_leases, OUT wait interval, OUT relayed int, OUT warning text)
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _max_wait    CONSTANT interval := interval '2.1 s';  -- the next check of housekeeping usually comes first
  _renew_after CONSTANT interval := interval '1 s';    -- most calls then write nothing
  _now         CONSTANT timestamptz := clock_timestamp();
  _old         CONSTANT stand_in_leases := _lease;
  _relay       relay_outcome;
  _task        record;
BEGIN
  IF NOT _lease.skips_relay THEN
    _relay := run_relay(_lease.schedule, (SELECT least(s.outbox_poll_interval_ms, 2000) * interval '1 ms' FROM housekeeping_settings s),
                        _max_wait);
    _lease.schedule := _relay.schedule;
    warning := relay_warning(_relay);
  END IF;
  relayed := coalesce(_relay.record_count, 0);
  _lease.skips_relay := _lease.task_at <= _now;
  IF _lease.skips_relay AND coalesce(_relay.step, 'poll') = 'poll' AND pg_current_xact_id_if_assigned() IS NULL THEN
    _task := run_stand_in_task(_lease);
    _lease := _task.lease;
    _lease.skips_relay := false;
    warning := nullif(concat_ws('; ', warning, _task.warning), '');
  ELSIF relayed = 0 THEN
    PERFORM set_config('synchronous_commit', 'off', true);
  END IF;

  IF _lease IS DISTINCT FROM _old OR _lease.expires_at < _now + stand_in_lease_time() - _renew_after THEN
    PERFORM renew_stand_in_lease(_lease, stand_in_lease_time());
  END IF;
  wait := greatest(least(coalesce(_relay.wait, interval '0'), _lease.task_at - clock_timestamp()), interval '0');
END
$$;

-- stand_in_lease: returns the lease of the caller of maintain() that stands in for a broker.
--
-- Returns:   the row of stand_in_leases. Its worker is NULL if the lease has ended: it has expired, the clock was set
--            back, or a broker has relayed since.
-- Tables:    stand_in_leases, outbox_relay_is_stand_in (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.stand_in_lease()
RETURNS pgcursus_internal.stand_in_leases
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _lease stand_in_leases;
BEGIN
  SELECT l.* INTO _lease FROM stand_in_leases l ORDER BY l.version DESC LIMIT 1;
  IF _lease.expires_at - clock_timestamp() NOT BETWEEN interval '0' AND stand_in_lease_time()
     OR pg_sequence_last_value('outbox_relay_is_stand_in') IS DISTINCT FROM 1 THEN
    _lease.worker := NULL;
  END IF;
  RETURN _lease;
END
$$;

-- renew_stand_in_lease: stores the schedule of the lease's holder, and sets the end of the lease.
--
-- Arguments: _lease  the changed result of stand_in_lease(); _duration  at most stand_in_lease_time().
-- Tables:    stand_in_leases (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.renew_stand_in_lease(_lease pgcursus_internal.stand_in_leases, _duration interval)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  _lease.expires_at := clock_timestamp() + _duration;
  _lease.version := _lease.version + 1;
  DELETE FROM stand_in_leases l WHERE l.version = _lease.version - 1;
  INSERT INTO stand_in_leases SELECT (_lease).*;
END
$$;

-- has_live_broker: whether any broker is live. It does not read pg_locks if none is registered.
--
-- Tables:    broker_registrations (read), and as live_broker_keys().
CREATE OR REPLACE FUNCTION pgcursus_internal.has_live_broker()
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  IF NOT EXISTS (SELECT FROM broker_registrations) THEN
    RETURN false;
  END IF;
  RETURN EXISTS (SELECT FROM broker_registrations b WHERE b.lock_key = ANY ((SELECT live_broker_keys())::int[]));
END
$$;

-- clear_relay_settings: clears the custom settings that the steps of maintain() read, which its caller can forge.
--
-- A pooler passes the session to other clients, so maintain() also leaves none behind. run_stand_in_task() does the
-- same for the state of a housekeeping task.
CREATE OR REPLACE FUNCTION pgcursus_internal.clear_relay_settings()
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _name text;
BEGIN
  FOREACH _name IN ARRAY ARRAY['pgcursus.outbox_snapshot', 'pgcursus.log_epoch', 'pgcursus.busy_partition',
                               'pgcursus.standby_is_missing', 'pgcursus.ends_soon', 'pgcursus.relay_notified',
                               'pgcursus.delayed_counts', 'pgcursus.contact_since']
  LOOP
    IF current_setting(_name, true) <> '' THEN
      PERFORM set_config(_name, '', false);
    END IF;
  END LOOP;
END
$$;

-- stand_in_lease_time (private): how long a lease lasts, which bounds the time until another caller takes over.
CREATE OR REPLACE FUNCTION pgcursus_internal.stand_in_lease_time()
RETURNS interval
LANGUAGE sql IMMUTABLE
RETURN interval '5 s';

-- relay_warning (private): describes what has gone wrong in a call of run_relay(), or returns NULL.
CREATE OR REPLACE FUNCTION pgcursus_internal.relay_warning(_relay pgcursus_internal.relay_outcome)
RETURNS text
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _result   relay_result;
  _warnings text[];
BEGIN
  IF _relay.error_code IS NOT NULL THEN
    RETURN report_failed_step('outbox_' || _relay.step, _relay.error_code, _relay.error_message);
  ELSIF _relay.was_missed THEN
    RETURN 'found outbox records with transaction ids of another server; relaying them now';
  ELSIF cardinality(_relay.results) > 0 THEN
    FOREACH _result IN ARRAY _relay.results LOOP  -- a query would cost every job more than this loop
      IF _result.dropped_count > 0 THEN
        _warnings := _warnings || format('dropped %s published records: topic "%s" was truncated or deleted',
                                         _result.dropped_count, _result.topic);
      ELSIF _result.duplicate_count > 0 THEN
        _warnings := _warnings || format('dropped %s published records with duplicate idempotency keys', _result.duplicate_count);
      ELSIF _result.rejection IS NOT NULL THEN
        _warnings := _warnings || format('published records for partition %s of topic "%s" remain in the outbox: %s',
                                         _result.partition, _result.topic, _result.rejection);
      END IF;
    END LOOP;
  END IF;
  RETURN array_to_string(_warnings, '; ');
END
$$;

-- report_failed_step (private): logs the error of a step of maintain() on the server, and returns a warning for the caller.
--
-- The warning lacks the error's message, which may quote a record.
CREATE OR REPLACE FUNCTION pgcursus_internal.report_failed_step(_step text, _sqlstate text, _message text)
RETURNS text
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  PERFORM report_failed_write(_sqlstate, _message);
  RAISE LOG 'step "%" of pgcursus.maintain() failed: %', _step, _message;
  RETURN format('step "%s" failed with SQLSTATE %s and will be retried; the PostgreSQL log has the message', _step, _sqlstate);
END
$$;

-- run_stand_in_task (private): runs one step of the housekeeping task that is due for maintain(), if any, and plans the next.
--
-- Arguments: lease.
-- Returns:   lease  with the next task; warning  or NULL.
-- Errors:    none. A step that fails is rolled back, and retried later.
-- Tables:    stand_in_tasks (written), and as run_housekeeping_task() and plan_stand_in_task().
CREATE OR REPLACE FUNCTION pgcursus_internal.run_stand_in_task(INOUT lease pgcursus_internal.stand_in_leases, OUT warning text)
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _task     record;
  _result   housekeeping_result;
  _sqlstate text;
  _state    text;
  _wrote    boolean := false;
BEGIN
  IF lease.task IS NOT NULL THEN
    SELECT t.state_setting, s.state INTO _task FROM housekeeping_tasks() t JOIN stand_in_tasks s USING (name) WHERE t.name = lease.task;
    BEGIN
      PERFORM set_config(_task.state_setting, _task.state, false) WHERE _task.state_setting IS NOT NULL;
      _result := run_housekeeping_task(lease.task, _is_stand_in => true);
      _wrote := pg_current_xact_id_if_assigned() IS NOT NULL;
      _state := current_setting(_task.state_setting);
      PERFORM set_config(_task.state_setting, '', false) WHERE _task.state_setting IS NOT NULL;
    EXCEPTION
      WHEN lock_not_available OR deadlock_detected THEN
        _sqlstate := SQLSTATE;
      WHEN OTHERS OR query_canceled THEN
        _sqlstate := SQLSTATE;
        warning := report_failed_step(lease.task, SQLSTATE, SQLERRM);
    END;
    UPDATE stand_in_tasks s SET state = _state WHERE s.name = lease.task AND s.state <> _state;
  END IF;
  IF _result.aborted_id IS NOT NULL THEN
    warning := format('aborted the transaction of "%s" and discarded its records: %s', _result.aborted_id, _result.abort_reason);
  END IF;
  IF NOT _wrote THEN  -- the schedule alone must not wait for a standby, and the step may have notified
    PERFORM set_config('synchronous_commit', 'off', true);
  END IF;
  lease := plan_stand_in_task(lease, _result, _sqlstate);
END
$$;

-- plan_stand_in_task (private): calls plan_housekeeping() with the schedule that the tables of the stand-in hold.
--
-- Returns:   the lease with the next task, which is NULL for a check.
-- Tables:    stand_in_tasks (written), and as writes_between() and dormant_housekeeping_tasks().
CREATE OR REPLACE FUNCTION pgcursus_internal.plan_stand_in_task(
  _lease pgcursus_internal.stand_in_leases, _result pgcursus_internal.housekeeping_result, _sqlstate text)
RETURNS pgcursus_internal.stand_in_leases
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _now      CONSTANT timestamptz := clock_timestamp();
  _snapshot CONSTANT pg_snapshot := pg_current_snapshot();
  _schedule housekeeping_schedule;
  _plan     record;
BEGIN
  _schedule.tasks := ARRAY(SELECT (s.name, s.due_at, s.idle_due_at, s.is_behind)::scheduled_task FROM stand_in_tasks s);
  _schedule.paused_until := _lease.paused_until;
  _plan := plan_housekeeping(
    _schedule, _now - coalesce(_result.took, '0'),
    _is_idle => NOT EXISTS (SELECT FROM writes_between(_lease.seen_writes::pg_snapshot, _snapshot)),
    _task => _lease.task, _result => _result, _sqlstate => _sqlstate,
    _dormant => ARRAY(SELECT dormant_housekeeping_tasks(_is_stand_in => true)), _is_stand_in => true);

  UPDATE stand_in_tasks s
     SET (due_at, idle_due_at, is_behind) = (t.due_at, t.idle_due_at, t.is_behind)
    FROM unnest((_plan.schedule).tasks) t
   WHERE s.name = t.name COLLATE "C" AND (s.due_at, s.idle_due_at, s.is_behind) <> (t.due_at, t.idle_due_at, t.is_behind);
  _lease.seen_writes := _snapshot::text;
  _lease.paused_until := (_plan.schedule).paused_until;
  _lease.task := _plan.task;
  _lease.task_at := _now + _plan.wait_us * interval '1 us';
  RETURN _lease;
END
$$;
