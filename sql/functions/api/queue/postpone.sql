-- postpone: returns a job to its queue for a later time, without counting the delivery as an attempt.
--
-- Arguments: receipt  returned by take();
--            delay    the time until the job is available again, up to 365 days.
-- Returns:   the number of receipts, which is 1.
-- Example:   SELECT pgcursus.postpone($1, '10 minutes');
-- Errors:    as acknowledge(); invalid_parameter_value for an invalid delay.
-- Tables:    queue_deliveries (written).
--
-- The job is scheduled until then, and keeps its last error. In an ordered queue, it continues to block its key.
CREATE OR REPLACE FUNCTION pgcursus.postpone(receipt text, delay interval)
RETURNS int
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.settle_receipts(pgcursus_internal.caller_ticket(), ARRAY[receipt], 'postpone', delay);
END
$$;
