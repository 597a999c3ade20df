-- retry: reports that a job has failed, and schedules its next attempt.
--
-- Arguments: receipt  returned by take();
--            delay    the time until the job is available again, up to 365 days; NULL: the queue's backoff;
--            error    a description of the failure. The first 4,000 characters of the last one go into the dead letter;
--            max_attempts  replaces the queue's max_attempts for this call; NULL: the queue's.
-- Returns:   the number of receipts, which is 1.
-- Example:   SELECT pgcursus.retry($1, error => 'connection refused');
-- Errors:    as acknowledge(); invalid_parameter_value for an invalid delay or max_attempts.
-- Tables:    queue_deliveries, outbox_records (written).
--
-- After max_attempts, the job is dead-lettered instead. Use release() for jobs that were not attempted.
CREATE OR REPLACE FUNCTION pgcursus.retry(
  receipt text, delay interval DEFAULT NULL, error text DEFAULT NULL, max_attempts int DEFAULT NULL)
RETURNS int
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.settle_receipts(pgcursus_internal.caller_ticket(), ARRAY[receipt], 'retry', delay, error, max_attempts);
END
$$;
