-- run_stand_in_task: runs one step of the housekeeping task that is due for maintain(), and chooses the next one.
--
-- Arguments: lease.
-- Returns:   lease  the new schedule; warning  or NULL.
-- Errors:    none. A step that fails is rolled back, and retried later.
-- Tables:    stand_in_tasks (written), and as run_housekeeping_task() and choose_stand_in_task().
--
-- The pacing is that of an idle broker (broker/cluster/housekeeping.c), with three differences. No interval is below a second,
-- because a call of maintain() costs more than a broker's step. The tasks that bound the size of queues run within 10 s of a
-- write, because an installation without a broker cannot configure their interval. A task that is behind needs no pause of
-- its own, but does not run in those of other tasks.
CREATE OR REPLACE FUNCTION pgcursus_internal.run_stand_in_task(INOUT lease pgcursus_internal.stand_in_leases, OUT warning text)
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _began_at   CONSTANT timestamptz := clock_timestamp();
  _task       record;
  _step       record;
  _state      text;
  _wrote      boolean := false;
  _is_behind  boolean := false;
  _pause      interval;
  _delay      interval;  -- until the task's next step
  _idle_delay interval;
BEGIN
  IF lease.task IS NULL THEN
    PERFORM set_config('synchronous_commit', 'off', true);
    lease := choose_stand_in_task(lease);
    RETURN;
  END IF;
  SELECT greatest(t.interval_ms, 1000) * interval '1 ms' AS period, t.flags, t.state_setting, s.state INTO _task
    FROM housekeeping_tasks() t JOIN stand_in_tasks s USING (name)
   WHERE t.name = lease.task;
  IF FOUND THEN
    BEGIN
      PERFORM set_config(_task.state_setting, _task.state, false) WHERE _task.state_setting IS NOT NULL;
      _step := run_housekeeping_task(lease.task, _is_stand_in => true);
      _wrote := pg_current_xact_id_if_assigned() IS NOT NULL;
      _state := current_setting(_task.state_setting);
      PERFORM set_config(_task.state_setting, '', false) WHERE _task.state_setting IS NOT NULL;
      IF _step.aborted_id IS NOT NULL THEN
        warning := format('aborted the transaction of "%s" and discarded its records: %s', _step.aborted_id, _step.abort_reason);
      END IF;
      IF _step.more THEN
        _delay := interval '0';
        _is_behind := _step.is_behind;
      ELSE
        _idle_delay := _task.period * CASE WHEN _task.flags && '{may_be_late,watches_writes}' AND _step.done = 0 THEN 12 ELSE 1 END;
        _delay := CASE WHEN _task.flags && '{bounds_queues,watches_writes}' THEN least(_task.period, interval '10 s')
                       ELSE _idle_delay END;
      END IF;
    EXCEPTION
      WHEN lock_not_available OR deadlock_detected THEN
        _delay := interval '200 ms';
      WHEN OTHERS OR query_canceled THEN
        warning := report_failed_step(lease.task, SQLSTATE, SQLERRM);
        _delay := _task.period;
    END;
    UPDATE stand_in_tasks s
       SET due_at = clock_timestamp() + _delay, idle_due_at = clock_timestamp() + coalesce(_idle_delay, _delay),
           state = coalesce(_state, s.state)
     WHERE s.name = lease.task;
  END IF;
  IF NOT _wrote THEN  -- the schedule alone must not wait for a standby, and the step may have notified
    PERFORM set_config('synchronous_commit', 'off', true);
  END IF;
  _pause := CASE WHEN _is_behind THEN interval '0'
                 ELSE least(greatest((clock_timestamp() - _began_at) * 3, interval '5 ms'), interval '1 s') END;

  lease := choose_stand_in_task(lease);
  lease.task_at := greatest(lease.task_at, clock_timestamp() + _pause);
END
$$;
