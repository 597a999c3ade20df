-- terminate_overdue_connectors: housekeeping step that ends a session whose connector has caught its timeout error.
--
-- Returns:   done  0 or 1; more  whether work may remain; connector  its name.
-- Tables:    pg_locks, pg_stat_activity (read), and as fail_overdue_connector().
--
-- It runs with the privileges of the broker's role, which may terminate its own sessions.
CREATE OR REPLACE FUNCTION pgcursus_internal.terminate_overdue_connectors(OUT done bigint, OUT more boolean, OUT connector text)
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
SET debug_print_plan = off
AS $$
DECLARE
  _step pg_catalog.record;
BEGIN
  FOR _step IN
    SELECT l.pid, l.objid::int AS lock_key, clock_timestamp() - a.xact_start AS duration
      FROM pg_stat_activity a
      JOIN pg_locks l ON l.pid = a.pid AND l.locktype = 'advisory' AND l.classid = 1885823846 AND l.objsubid = 2 AND l.granted
     WHERE a.datname = current_database() AND pg_has_role(a.usesysid, 'USAGE') AND a.xact_start < now() - interval '5 seconds'
  LOOP
    connector := pgcursus_internal.fail_overdue_connector(_step.lock_key, _step.duration);
    IF connector IS NOT NULL THEN
      PERFORM pg_terminate_backend(_step.pid);
      EXIT;
    END IF;
  END LOOP;
  more := connector IS NOT NULL;
  done := more::int::bigint;
END
$$;
