-- describe_job: returns the state of a job in a work queue, with its record.
--
-- Arguments: as job_status().
-- Returns:   one row, with the states of job_status(). The record's columns are NULL if it is no longer stored.
-- Example:   SELECT state, error, pgcursus.text_of(payload) FROM pgcursus.describe_job('mailers', 'mails', 42);
-- Errors:    as job_status().
-- Tables:    as find_job_details().
--
-- failed_at comes from a dead job's dead letter, and so does its record if the topic no longer has it. Both need the right to
-- read the dead-letter topic.
CREATE OR REPLACE FUNCTION pgcursus.describe_job("group" text, topic text, id bigint)
RETURNS pgcursus.job_details
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.describe_job_as(pgcursus_internal.caller_ticket(), "group", topic, id);
END
$$;
