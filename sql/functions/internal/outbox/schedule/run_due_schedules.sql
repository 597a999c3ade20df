-- run_due_schedules: one step of the schedules: publishes the runs that are due, the oldest first.
--
-- Arguments: _now.
-- Returns:   record_count  the number of records inserted into the outbox;
--            next_at       when the next call has work; NULL if there are no schedules.
-- Errors:    none.
-- Tables:    schedule_definitions (locked), and as run_schedule().
--
-- A schedule advances in the transaction that inserts its record, under its row lock, so each run is published once. A
-- schedule that an open transaction has changed is skipped, so the step waits for no lock.
CREATE OR REPLACE FUNCTION pgcursus_internal.run_due_schedules(_now timestamptz, OUT record_count int, OUT next_at timestamptz)
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _max_schedules CONSTANT int := 50;  -- each takes one of the 64 subtransaction IDs that a backend caches
  _deadline      CONSTANT timestamptz := clock_timestamp() + interval '50 ms';
  _schedule      schedule_definitions;
BEGIN
  record_count := 0;
  SELECT min(s.due_at) INTO next_at FROM schedule_definitions s;
  IF (next_at <= _now) IS NOT TRUE THEN
    RETURN;
  END IF;
  FOR _schedule IN
    SELECT s.* FROM schedule_definitions s WHERE s.due_at <= _now ORDER BY s.due_at LIMIT _max_schedules FOR UPDATE SKIP LOCKED
  LOOP
    record_count := record_count + run_schedule(_schedule, _now)::int;
    EXIT WHEN clock_timestamp() > _deadline;
  END LOOP;
  IF FOUND THEN
    SELECT min(s.due_at) INTO next_at FROM schedule_definitions s;
  ELSE
    next_at := _now + interval '100 ms';
  END IF;
END
$$;
