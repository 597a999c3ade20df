-- unschedule: deletes a schedule in the caller's transaction.
--
-- Arguments: name  as passed to schedule().
-- Returns:   true if the schedule existed. Runs that were already published are not affected.
-- Example:   SELECT pgcursus.unschedule('report');
-- Errors:    insufficient_privilege if the role may not write to the schedule's topic.
-- Tables:    schedule_definitions (written).
CREATE OR REPLACE FUNCTION pgcursus.unschedule(name text)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.unschedule_as(pgcursus_internal.caller_ticket(), name);
END
$$;
