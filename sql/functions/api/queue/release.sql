-- release: returns queue records for immediate redelivery to any worker.
--
-- Arguments: receipts  as acknowledge().
-- Returns:   the number of receipts.
-- Example:   SELECT pgcursus.release($1);
-- Errors:    as acknowledge().
-- Tables:    queue_deliveries (written).
--
-- Use it for jobs that were not attempted, for example at shutdown: the delivery does not count. After a failure, use
-- retry(), or the job is never dead-lettered.
CREATE OR REPLACE FUNCTION pgcursus.release(VARIADIC receipts text[])
RETURNS int
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.settle_receipts(pgcursus_internal.caller_ticket(), receipts, 'release');
END
$$;
