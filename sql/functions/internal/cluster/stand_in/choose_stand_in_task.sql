-- choose_stand_in_task: chooses the next housekeeping task of maintain().
--
-- Returns:   the lease with task and task_at. task is NULL if none is due within two seconds; the choice is then repeated,
--            because a write or the end of a dormancy can make one due.
-- Tables:    stand_in_tasks (written), and as count_unnotified_writes() and dormant_housekeeping_tasks().
CREATE OR REPLACE FUNCTION pgcursus_internal.choose_stand_in_task(_lease pgcursus_internal.stand_in_leases)
RETURNS pgcursus_internal.stand_in_leases
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _repeat_at   CONSTANT timestamptz := clock_timestamp() + interval '2 s';
  _write_count CONSTANT bigint := count_unnotified_writes(_lease.write_count);
BEGIN
  IF _write_count = 0 OR _write_count IS DISTINCT FROM _lease.write_count THEN
    UPDATE stand_in_tasks s SET idle_due_at = s.due_at WHERE s.idle_due_at > s.due_at;
    _lease.write_count := _write_count;
  END IF;
  SELECT s.name, s.idle_due_at INTO _lease.task, _lease.task_at
    FROM stand_in_tasks s
   WHERE s.idle_due_at <= _repeat_at AND s.name NOT IN (SELECT dormant_housekeeping_tasks(_is_stand_in => true))
   ORDER BY s.idle_due_at
   LIMIT 1;
  _lease.task_at := coalesce(_lease.task_at, _repeat_at);
  RETURN _lease;
END
$$;
