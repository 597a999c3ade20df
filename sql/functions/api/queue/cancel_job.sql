-- cancel_job: cancels a scheduled, waiting or retrying job of one work queue, in the caller's transaction.
--
-- Arguments: as job_status().
-- Returns:   true if the job is cancelled, by this call or an earlier one: once the caller commits, it is not delivered.
--            false if it is running, completed, dead or unknown.
-- Example:   SELECT pgcursus.cancel_job('mailers', 'mails', 42);
-- Errors:    as job_status() and take().
-- Tables:    as cancel_queue_job().
--
-- The record stays in the topic, and other groups still receive it. If the role may write to the topic, the job's
-- idempotency key can be used again.
--
-- Keep the transaction short. If the job was waiting in the log, workers stop shortly before it in its partition until the
-- caller commits. If it was committed but still in the outbox, the call appends it, and producers wait for the partition
-- as they do after publish_now().
CREATE OR REPLACE FUNCTION pgcursus.cancel_job("group" text, topic text, id bigint)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.change_job_as(pgcursus_internal.caller_ticket(), "group", topic, id, true);
END
$$;
