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
