-- extend: extends the lease on queue records.
--
-- Arguments: lease     the new duration, counted from now; a lease is never shortened;
--            receipts  as in acknowledge().
-- Returns:   the number of receipts.
-- Example:   SELECT pgcursus.extend('5 minutes', $1);
-- Errors:    as acknowledge(); invalid_parameter_value for an invalid lease.
-- Tables:    queue_deliveries (written).
CREATE OR REPLACE FUNCTION pgcursus.extend(lease interval, VARIADIC receipts text[])
RETURNS int
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.settle_receipts(pgcursus_internal.caller_ticket(), receipts, 'extend', lease);
END
$$;
