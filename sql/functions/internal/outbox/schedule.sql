-- Schedules: publishing a record at the times of a cron expression.
--
-- Problem
--   Each run of a recurring job must be published exactly once, although brokers fail, clocks are set back, and every
--   deployment defines its schedules again. The run is published long after the call that defined it, when that caller
--   may have lost its rights.
--
-- Design
--   schedule_as() stores a row of schedule_definitions, with the caller's roles and the time of the next run
--   (outbox/schedule_cron.sql). The relay calls run_due_schedules(), and run_schedule() inserts the latest due run into
--   the outbox and counts earlier ones as missed. An error is stored in the row, which is retried a minute later.
--   wake_schedules() has the next run computed again after the clock was set back. See docs/guides/queues.md#recurring-jobs-create-a-cron-job.
--
-- Invariants
--   * run_schedule() inserts the record and advances the schedule in one transaction, under the schedule's row lock.
--   * schedule_topic() authorizes the stored roles again for every run.
--   * Replacing a schedule keeps a run that is already due, and plans no run at or before last_run_at (schedule_as()).
--   * The locks are taken in this order: the topic's row, the advisory lock of all schedules, the schedule's row. The
--     relay skips a locked schedule.
--   * schedule_as() reports the new due time to count_delayed_records(), because the relay does not search below its
--     floor.

-- schedule_as: implements schedule() for the role that _ticket proves; see verified_caller().
CREATE OR REPLACE FUNCTION pgcursus_internal.schedule_as(
  _ticket text, _name text, _topic text, _cron text, _time_zone text, _payload bytea, _key bytea, _headers jsonb,
  _event_type text)
RETURNS timestamptz
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _caller CONSTANT pgcursus_internal.sql_caller := verified_caller(_ticket);
  _found  CONSTANT pgcursus_internal.topic_definitions := publishable_topic(_caller, _topic, NULL);
  _fields CONSTANT pgcursus_internal.cron_fields := parse_cron(_cron);
  _limit  CONSTANT bigint := (SELECT nullif(l.max_schedules, 0) FROM broker_limits l);
  _old    pgcursus_internal.schedule_definitions;
  _new    pgcursus_internal.schedule_definitions;
  _now    pg_catalog.timestamptz;
BEGIN
  -- A call that changes nothing, as in every deployment, takes no lock.
  SELECT s.* INTO _old
    FROM schedule_definitions s
   WHERE s.name = _name AND s.error IS NULL
     AND (s.topic_id, s.cron, s.time_zone, s.key, s.payload, s.event_type, s.headers, s.roles)
         IS NOT DISTINCT FROM (_found.topic_id, _cron, _time_zone, _key, _payload, _event_type, _headers, _caller.roles);
  IF FOUND THEN
    PERFORM force_synchronous_commit();
    RETURN _old.next_run_at;
  END IF;

  SELECT _name, _key, _payload, _event_type, _headers INTO _new.name, _new.key, _new.payload, _new.event_type, _new.headers;
  PERFORM check_schedule(_new, _found), check_time_zone(_time_zone);
  PERFORM FROM topic_definitions t WHERE t.topic_id = _found.topic_id FOR KEY SHARE;  -- delete_topic() also locks it first
  IF NOT FOUND THEN
    RAISE EXCEPTION USING ERRCODE = 'serialization_failure',
      MESSAGE = format('topic "%s" was deleted concurrently', _topic), HINT = 'Retry the transaction.';
  END IF;
  _old := lock_schedule(_caller, _name);
  _now := clock_timestamp();
  IF _old.name IS NULL AND (SELECT count(*) FROM schedule_definitions) >= _limit THEN
    RAISE EXCEPTION USING ERRCODE = 'configuration_limit_exceeded',
      MESSAGE = format('cannot create schedule "%s": the limit of %s schedules is reached', _name, _limit),
      HINT = 'Remove schedules with unschedule(), or raise the broker setting max_schedules.';
  END IF;

  -- A run that is already due stays due. After a clock was set back, last_run_at can be in the future; see wake_schedules().
  _new.planned_at := greatest(_now, _old.last_run_at);
  _new.next_run_at := CASE WHEN _old.next_run_at <= _now THEN _old.next_run_at
                           ELSE next_cron_run(_fields, _time_zone, _new.planned_at) END;
  INSERT INTO schedule_definitions (
    name, topic_id, cron, time_zone, key, payload, event_type, headers, roles, next_run_at, due_at, planned_at)
  VALUES (_name, _found.topic_id, _cron, _time_zone, _key, _payload, _event_type, _headers, _caller.roles,
          _new.next_run_at, _new.next_run_at, _new.planned_at)
      ON CONFLICT (name) DO UPDATE
     SET (topic_id, cron, time_zone, key, payload, event_type, headers, roles, next_run_at, due_at, planned_at, error) =
         (excluded.topic_id, excluded.cron, excluded.time_zone, excluded.key, excluded.payload, excluded.event_type,
          excluded.headers, excluded.roles, excluded.next_run_at, excluded.due_at, excluded.planned_at, NULL),
         last_id = CASE WHEN _old.topic_id = excluded.topic_id THEN _old.last_id END;  -- an ID belongs to one topic
  PERFORM audit(CASE WHEN _old.name IS NULL THEN 'create_schedule' ELSE 'alter_schedule' END, 'schedule', _name,
                jsonb_build_object('topic', _topic, 'cron', _cron, 'time_zone', _time_zone));
  PERFORM count_delayed_records(_found.log_id, 0, _new.next_run_at);
  RETURN _new.next_run_at;
END
$$;

-- unschedule_as: implements unschedule() for the role that _ticket proves; see verified_caller().
CREATE OR REPLACE FUNCTION pgcursus_internal.unschedule_as(_ticket text, _name text)
RETURNS boolean
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _schedule CONSTANT pgcursus_internal.schedule_definitions := lock_schedule(verified_caller(_ticket), _name);
BEGIN
  IF _schedule.name IS NULL THEN
    RAISE EXCEPTION USING ERRCODE = 'undefined_object', MESSAGE = format('schedule "%s" does not exist', _name),
      HINT = 'The view schedules lists them.';
  END IF;
  DELETE FROM schedule_definitions s WHERE s.name = _name;
  PERFORM audit('delete_schedule', 'schedule', _name, jsonb_build_object('topic', t.name))
     FROM topic_definitions t
    WHERE t.topic_id = _schedule.topic_id;
  RETURN true;
END
$$;

-- run_due_schedules: one step of the schedules: publishes the runs that are due, the oldest first.
--
-- Arguments: _floor_at  no schedule is due earlier; _now.
-- Returns:   record_count  the number of records inserted into the outbox;
--            has_run       false if all due schedules were skipped.
-- Errors:    none.
-- Tables:    schedule_definitions (locked), and as run_schedule().
--
-- A schedule advances in the transaction that inserts its record, under its row lock, so each run is published once. A
-- schedule that an open transaction has changed is skipped, so the step waits for no lock.
CREATE OR REPLACE FUNCTION pgcursus_internal.run_due_schedules(
  _floor_at timestamptz, _now timestamptz, OUT record_count int, OUT has_run boolean)
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _max_schedules CONSTANT int := 50;  -- each takes one of the 64 subtransaction IDs that a backend caches
  _deadline      CONSTANT timestamptz := clock_timestamp() + interval '50 ms';
  _schedule      schedule_definitions;
BEGIN
  record_count := 0;
  FOR _schedule IN
    SELECT s.*
      FROM schedule_definitions s
     WHERE s.due_at BETWEEN _floor_at AND _now
     ORDER BY s.due_at
     LIMIT _max_schedules
       FOR UPDATE SKIP LOCKED
  LOOP
    record_count := record_count + run_schedule(_schedule, _now)::int;
    EXIT WHEN clock_timestamp() > _deadline;
  END LOOP;
  has_run := FOUND;
END
$$;

-- wake_schedules: makes the schedules due whose next run was computed while the clock was ahead.
--
-- Returns:   whether there were any. run_schedule() then computes their next run again.
-- Errors:    none.
-- Tables:    schedule_definitions (written).
--
-- A smaller step back, as after a failover, is waited out, so that no run is repeated.
CREATE OR REPLACE FUNCTION pgcursus_internal.wake_schedules(_now timestamptz)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _max_step CONSTANT interval := interval '10 minutes';
BEGIN
  UPDATE schedule_definitions s
     SET (due_at, planned_at) = (_now, _now)
   WHERE s.ctid = ANY (ARRAY(SELECT d.ctid FROM schedule_definitions d WHERE d.planned_at > _now + _max_step FOR UPDATE SKIP LOCKED));
  RETURN FOUND;
END
$$;

-- check_schedule (private): validates the name and the record of a schedule.
--
-- Errors:    invalid_parameter_value.
-- Tables:    as admit_record().
CREATE OR REPLACE FUNCTION pgcursus_internal.check_schedule(
  _schedule pgcursus_internal.schedule_definitions, _topic pgcursus_internal.topic_definitions)
RETURNS void
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _max_bytes CONSTANT int := 65536;  -- bounds the table, and a step of the relay
  _block     bytea;
  _bytes     int;
BEGIN
  IF (_schedule.name COLLATE "C" ~ '^[^[:space:][:cntrl:]]+$' AND octet_length(_schedule.name) <= 249) IS NOT TRUE THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('invalid schedule name "%s"', left(_schedule.name, 249)),
      HINT = 'Use 1 to 249 bytes without spaces or control characters.';
  END IF;
  PERFORM header_block(_schedule.headers);
  _block := header_block(run_headers(_schedule, now()));
  _bytes := record_size(_schedule.key, _schedule.payload, _block, _schedule.event_type);
  IF _bytes > _max_bytes THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('record size %s of schedule "%s" exceeds the maximum of %s bytes', _bytes, _schedule.name, _max_bytes);
  END IF;
  PERFORM admit_record(_topic.name, _topic.max_batch_bytes, _bytes, int_at(_block, 1), _min_in_sync => _topic.min_in_sync_replicas,
                       _is_keyless_tombstone => coalesce(_schedule.key, _schedule.payload) IS NULL);
END
$$;

-- run_headers (private): returns the headers of a schedule's run at a given time.
CREATE OR REPLACE FUNCTION pgcursus_internal.run_headers(_schedule pgcursus_internal.schedule_definitions, _run_at timestamptz)
RETURNS jsonb
LANGUAGE sql STABLE
AS $$
  SELECT coalesce(_schedule.headers, '{}')
         || jsonb_build_object('cursus-schedule', _schedule.name, 'cursus-scheduled-at', pgcursus_internal.unix_ms(_run_at)::text)
$$;

-- lock_schedule (private): locks a schedule, which need not exist, so that a caller can replace or delete it.
--
-- Returns:   its row, or NULL.
-- Errors:    insufficient_privilege if the caller may not write to its topic.
-- Tables:    schedule_definitions (locked), topic_definitions (read).
--
-- The advisory lock serializes all changes, which keeps the number of schedules within its limit. The row lock waits
-- for a run that the relay is publishing.
CREATE OR REPLACE FUNCTION pgcursus_internal.lock_schedule(_caller pgcursus_internal.sql_caller, _name text)
RETURNS pgcursus_internal.schedule_definitions
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _schedule schedule_definitions;
BEGIN
  PERFORM pg_advisory_xact_lock(lock_class('task'), task_lock_key('schedules'));
  SELECT s.* INTO _schedule FROM schedule_definitions s WHERE s.name = _name FOR UPDATE;
  -- The owner's members can remove the schedules of a topic whose policy denies all writes.
  IF FOUND AND NOT has_privileges_of(_caller, current_user)
     AND (SELECT find_denial(_caller, 'produce', 'topic', t.name, t) IS NOT NULL
            FROM topic_definitions t WHERE t.topic_id = _schedule.topic_id) THEN
    RAISE EXCEPTION USING ERRCODE = 'insufficient_privilege',
      MESSAGE = format('permission denied for schedule "%s"', _name),
      DETAIL = 'It publishes to a topic to which this role may not write.';
  END IF;
  RETURN _schedule;
END
$$;

-- run_schedule (private): inserts the latest due run of a schedule into the outbox, and advances the schedule past it.
--
-- Arguments: _schedule  a locked row that is due. If its next_run_at is later than _now, wake_schedules() has made it due.
-- Returns:   whether a record was published.
-- Errors:    none. An error is stored in the row, which is retried a minute later.
-- Tables:    schedule_definitions (written), and as schedule_topic() and enqueue_records().
--
-- Earlier due runs are counted as missed, at most a week of them in one call. The broker logs the warnings.
CREATE OR REPLACE FUNCTION pgcursus_internal.run_schedule(_schedule pgcursus_internal.schedule_definitions, _now timestamptz)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _until   CONSTANT timestamptz := least(_now, _schedule.next_run_at + interval '168 hours');
  _topic   topic_definitions;
  _cron    cron_fields;
  _missed  bigint;
  _run_at  timestamptz;
  _next_at timestamptz;
  _id      bigint;
BEGIN
  _cron := parse_cron(_schedule.cron);
  IF _schedule.next_run_at > _now THEN
    _next_at := next_cron_run(_cron, _schedule.time_zone, _now);
    IF _next_at = _schedule.last_run_at THEN  -- it was published early
      _next_at := next_cron_run(_cron, _schedule.time_zone, _next_at);
    END IF;
    UPDATE schedule_definitions s SET (next_run_at, due_at, error) = (_next_at, _next_at, NULL) WHERE s.name = _schedule.name;
    RAISE WARNING 'the clock was set back: schedule "%" runs next at %', _schedule.name, _next_at USING ERRCODE = '01PC2';
    RETURN false;
  END IF;

  _topic := schedule_topic(_schedule);
  _topic.min_in_sync_replicas := 1;  -- like a delayed record, the run has been accepted earlier
  SELECT count(*), coalesce(max(r), _schedule.next_run_at) INTO _missed, _run_at
    FROM cron_runs(_cron, _schedule.time_zone, _schedule.next_run_at, _until) r;
  _next_at := next_cron_run(_cron, _schedule.time_zone, _until);
  IF _next_at <= _now THEN
    _missed := _missed + 1;
  ELSE
    _id := (enqueue_records(
      _topic, ARRAY[_schedule.key], ARRAY[_schedule.payload], _partition => NULL, _event_types => ARRAY[_schedule.event_type],
      _metadata => NULL, _created_at => NULL, _headers => ARRAY[run_headers(_schedule, _run_at)], _idempotency_keys => NULL))[1];
  END IF;
  UPDATE schedule_definitions s
     SET next_run_at = _next_at, due_at = greatest(_next_at, s.due_at),  -- never below the floor in delivery_progress
         planned_at = _now, missed_runs = s.missed_runs + _missed, error = NULL,
         last_run_at = CASE WHEN _id IS NULL THEN s.last_run_at ELSE _run_at END, last_id = coalesce(_id, s.last_id)
   WHERE s.name = _schedule.name;
  IF _missed > 0 THEN
    RAISE WARNING 'schedule "%" missed % runs, starting at %', _schedule.name, _missed, _schedule.next_run_at
      USING ERRCODE = '01PC2';
  END IF;
  RETURN _id IS NOT NULL;
EXCEPTION WHEN OTHERS THEN
  UPDATE schedule_definitions s
     SET due_at = _now + interval '1 minute', planned_at = _now, error = SQLERRM
   WHERE s.name = _schedule.name;
  IF _schedule.error IS DISTINCT FROM SQLERRM THEN
    RAISE WARNING 'schedule "%" cannot publish: %', _schedule.name, SQLERRM USING ERRCODE = '01PC2';
  END IF;
  RETURN false;
END
$$;

-- schedule_topic (private): returns the topic of a schedule, if the roles that have defined it may still publish to it.
--
-- Errors:    insufficient_privilege; as publishable_topic().
-- Tables:    topic_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.schedule_topic(_schedule pgcursus_internal.schedule_definitions)
RETURNS pgcursus_internal.topic_definitions
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _role name;
BEGIN
  FOREACH _role IN ARRAY _schedule.roles LOOP
    -- This also raises an error for a role that no longer exists.
    IF NOT has_function_privilege(_role, 'pgcursus_internal.schedule_as'::regproc, 'EXECUTE') THEN
      RAISE EXCEPTION USING ERRCODE = 'insufficient_privilege', MESSAGE = format('role "%s" may no longer publish', _role);
    END IF;
  END LOOP;
  RETURN publishable_topic(caller_with_roles(_schedule.roles),
                           (SELECT t.name FROM topic_definitions t WHERE t.topic_id = _schedule.topic_id), NULL);
END
$$;
