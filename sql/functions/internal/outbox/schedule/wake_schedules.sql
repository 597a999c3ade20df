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
