-- The schedule of housekeeping: which task runs next, and when.
--
-- Problem
--   The housekeeping leader and maintain() run the same tasks. Neither may overload PostgreSQL with them, and an idle
--   installation should run few queries. The leader cannot keep its schedule in a table: an idle broker writes nothing, and
--   its housekeeping must continue on a full disk.
--
-- Design
--   The schedule is a value. The caller passes it to plan_housekeeping() after each step, keeps the result, and waits. All of
--   its times are on the caller's clock, which is monotonic in a broker.
--
--   A task is due at first, and then one interval after it has run out of work. The task that has been due longest runs
--   next. A pause of several times its duration follows each step. Only a task that is behind runs during those pauses.
--   Between the steps, the caller regularly checks which tasks are dormant, and the schedule skips those.
--
--   A call of maintain() costs more than a broker's step, so it runs no task more often than once a second, and runs a
--   task that may be late as seldom as an idle broker does. An installation without a broker cannot configure the
--   intervals, so maintain() runs the tasks that bound the size of queues soon after a write.
--
-- Invariants
--   * plan_housekeeping() writes nothing.
--   * A check is never put off for a step.

-- plan_housekeeping: records the outcome of a step or a check, and chooses what the caller does next.
--
-- Arguments: schedule      the last result, or NULL to begin;
--            _now          when the step began, or else the present time;
--            _is_idle      the caller has seen no write since its last call;
--            _task         the task that has run a step, if any;
--            _result       of run_housekeeping_task(), if the step has succeeded;
--            _sqlstate     its error otherwise;
--            _dormant      the result of dormant_housekeeping_tasks(), if the caller has checked;
--            _is_stand_in  the caller is maintain().
-- Returns:   schedule  for the next call;
--            task      the task to run, or NULL for a check;
--            wait_us   the time from the end of the step until then.
-- Errors:    as housekeeping_tasks().
-- Tables:    as housekeeping_tasks().
CREATE OR REPLACE FUNCTION pgcursus_internal.plan_housekeeping(
  INOUT schedule pgcursus_internal.housekeeping_schedule, _now timestamptz, _is_idle boolean, _task text DEFAULT NULL,
  _result pgcursus_internal.housekeeping_result DEFAULT NULL, _sqlstate text DEFAULT NULL, _dormant text[] DEFAULT NULL,
  _is_stand_in boolean DEFAULT false, OUT task text, OUT wait_us bigint)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  -- Bounds the time until a dormant task wakes up. A leader that is idle for 10 s loses its session, and a lease of
  -- maintain() lasts 5 s.
  _check_interval CONSTANT pg_catalog.interval := CASE WHEN _is_stand_in THEN interval '2 s' WHEN _is_idle THEN '3 s' ELSE '1 s' END;
  _min_pause      CONSTANT pg_catalog.interval := interval '5 ms';
  _max_pause      CONSTANT pg_catalog.interval := interval '1 s';
  _pause_factor   CONSTANT int := 3;  -- the steps take at most a quarter of the time
  _took           CONSTANT pg_catalog.interval := coalesce(_result.took, '0');
  _ended_at       CONSTANT pg_catalog.timestamptz := _now + _took;
  _scheduled      pgcursus_internal.scheduled_task;
  _next_at        pg_catalog.timestamptz;
BEGIN
  IF schedule.tasks IS NULL THEN
    schedule.tasks := ARRAY(SELECT (t.name, _now, _now, false)::scheduled_task FROM housekeeping_tasks() t);
  END IF;
  IF _dormant IS NOT NULL THEN
    schedule.dormant := _dormant;
    schedule.checked_at := _ended_at;
  END IF;
  IF _task IS NOT NULL THEN
    _scheduled := reschedule_task(_task, _ended_at, _result, _sqlstate, _is_stand_in);
    IF NOT _scheduled.is_behind THEN
      schedule.paused_until := _ended_at + least(greatest(_took * _pause_factor, _min_pause), _max_pause);
    END IF;
    schedule.tasks := ARRAY(SELECT CASE WHEN t.name = _task THEN _scheduled ELSE t END FROM unnest(schedule.tasks) t);
  END IF;
  IF NOT _is_idle THEN
    schedule.tasks := ARRAY(SELECT (t.name, t.due_at, t.due_at, t.is_behind)::scheduled_task FROM unnest(schedule.tasks) t);
  END IF;

  SELECT t.name, runs_at INTO task, _next_at
    FROM unnest(schedule.tasks) t,
         greatest(t.idle_due_at, _ended_at, CASE WHEN NOT t.is_behind THEN schedule.paused_until END) AS runs_at
   WHERE t.name <> ALL (schedule.dormant)
   ORDER BY runs_at, t.is_behind, t.idle_due_at
   LIMIT 1;
  IF task IS NULL OR schedule.checked_at + _check_interval <= _next_at THEN
    task := NULL;
    _next_at := greatest(schedule.checked_at + _check_interval, _ended_at);
  END IF;
  wait_us := (extract(epoch FROM _next_at - _ended_at) * 1000000)::bigint;
END
$$;

-- reschedule_task (private): decides when a task is due again after a step.
CREATE OR REPLACE FUNCTION pgcursus_internal.reschedule_task(
  _task text, _ended_at timestamptz, _result pgcursus_internal.housekeeping_result, _sqlstate text, _is_stand_in boolean)
RETURNS pgcursus_internal.scheduled_task
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _late_factor    CONSTANT int := 12;
  _conflict_delay CONSTANT interval := interval '200 ms';  -- on average; two sessions that retry in step would conflict again
  _error_delay    CONSTANT interval := interval '1 s';
  _soon_delay     CONSTANT interval := interval '10 s';    -- after a write, in maintain()
  _min_delay      CONSTANT interval := CASE WHEN _is_stand_in THEN interval '1 s' ELSE '250 ms' END;  -- overdue work may be locked
  _flags          CONSTANT text[] := _result.flags;
  _interval       interval := _result.interval_ms * interval '1 ms';
  _delay          interval;
  _idle_delay     interval;
BEGIN
  IF _result.more THEN
    RETURN (_task, _ended_at, _ended_at, _result.is_behind IS TRUE)::scheduled_task;
  ELSIF _sqlstate IS NOT NULL THEN
    SELECT t.interval_ms * interval '1 ms' INTO _interval FROM housekeeping_tasks() t WHERE t.name = _task;
  END IF;
  IF _is_stand_in THEN
    _interval := greatest(_interval, _min_delay);
  END IF;

  IF _sqlstate IN ('40001', '40P01', '55P03') THEN  -- serialization_failure, deadlock_detected, lock_not_available
    _delay := _conflict_delay * (0.5 + random());
  ELSIF _sqlstate IS NOT NULL THEN
    _delay := greatest(_interval, _error_delay);
  ELSE
    _delay := CASE WHEN _result.due_ms IS NULL THEN _interval
                   ELSE least(greatest(_result.due_ms * interval '1 ms', _min_delay), _interval) END;
    IF _result.done = 0 AND ('may_be_late' = ANY (_flags) OR _is_stand_in AND 'watches_writes' = ANY (_flags)) THEN
      _idle_delay := _interval * _late_factor;
    END IF;
    IF _is_stand_in THEN
      _idle_delay := coalesce(_idle_delay, _delay);
      _delay := CASE WHEN _flags && '{bounds_queues,watches_writes}' THEN least(_delay, _soon_delay) ELSE _idle_delay END;
    END IF;
  END IF;
  RETURN (_task, _ended_at + _delay, _ended_at + coalesce(_idle_delay, _delay), false)::scheduled_task;
END
$$;
