-- run_stand_in_task: runs one step of the housekeeping task that is due for maintain(), and chooses the next one.
--
-- Arguments: lease.
-- Returns:   lease  the new schedule; warning  or NULL.
-- Errors:    none. A step that fails is rolled back, and retried later.
-- Tables:    stand_in_tasks (written), unnotified_writes (read), and as run_housekeeping_task().
--
-- The pacing is that of broker/cluster/housekeeping.c, with three differences. No interval is below a second, because a
-- call of maintain() costs more than a broker's step. While records are being written, the tasks that bound the size
-- of queues run at least every 10 s, because an installation without a broker cannot configure their interval. A task
-- that is behind needs no pause of its own, but does not run in those of other tasks.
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
        _delay := least(_task.period, CASE WHEN 'bounds_queues' = ANY (_task.flags) THEN interval '10 s' END);
        _idle_delay := _task.period * CASE WHEN 'may_be_late' = ANY (_task.flags) AND _step.done = 0 THEN 12 ELSE 1 END;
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

  IF pg_sequence_last_value('unnotified_writes') IS DISTINCT FROM lease.write_count THEN
    lease.write_count := pg_sequence_last_value('unnotified_writes');
    lease.written_at := _began_at;
  END IF;
  SELECT s.name, CASE WHEN lease.written_at > _began_at - interval '30 s' THEN s.due_at ELSE s.idle_due_at END
    INTO lease.task, lease.task_at
    FROM stand_in_tasks s
   WHERE s.name NOT IN (SELECT dormant_housekeeping_tasks())
   ORDER BY 2
   LIMIT 1;
  IF lease.task_at > _began_at + interval '3 s' THEN  -- a dormant task may be due by then
    lease.task := NULL;
    lease.task_at := _began_at + interval '3 s';
  END IF;
  lease.task_at := greatest(lease.task_at, clock_timestamp() + _pause);
END
$$;
