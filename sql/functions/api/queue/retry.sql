-- retry: reports that a job has failed, and schedules its next attempt.
--
-- Arguments: receipt  returned by take();
--            delay    the time until the job is available again, up to 365 days; NULL: the queue's backoff;
--            error    a description of the failure. The first 4,000 characters of the last one go into the dead letter.
-- Returns:   the number of receipts, which is 1.
-- Example:   SELECT pgcursus.retry($1, error => 'connection refused');
-- Errors:    as acknowledge(); invalid_parameter_value for an invalid delay.
-- Tables:    queue_deliveries, outbox_records (written).
--
-- After the queue's max_attempts, the job is dead-lettered instead. Use release() for jobs that were not attempted.
CREATE OR REPLACE FUNCTION pgcursus.retry(receipt text, delay interval DEFAULT NULL, error text DEFAULT NULL)
RETURNS int
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _delay_ms CONSTANT numeric := ceil(extract(epoch FROM delay) * 1000);
BEGIN
  IF _delay_ms NOT BETWEEN 0 AND 31536000000 THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('invalid delay "%s": expected 0 to 365 days', delay);
  END IF;
  RETURN acknowledge_receipts(ARRAY[receipt], 'retry', _delay_ms::bigint, error);
END
$$;
