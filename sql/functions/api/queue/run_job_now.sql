-- run_job_now: ends the backoff of a job that is waiting for its next attempt, or the delay of a postponed one.
--
-- Arguments: as job_status().
-- Returns:   true if the job was in a backoff or postponed. It keeps its attempts.
-- Example:   SELECT pgcursus.run_job_now('mailers', 'mails', 42);
-- Errors:    as cancel_job().
-- Tables:    as end_job_backoff().
CREATE OR REPLACE FUNCTION pgcursus.run_job_now("group" text, topic text, id bigint)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.change_job_as(pgcursus_internal.caller_ticket(), "group", topic, id, false);
END
$$;
