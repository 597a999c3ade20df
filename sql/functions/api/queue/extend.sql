-- extend: keeps records of a work queue for longer.
--
-- Arguments: lease     from now on; it never ends earlier than before;
--            receipts  as acknowledge().
-- Returns:   nothing.
-- Example:   SELECT pgcursus.extend('5 minutes', $1);
-- Errors:    as acknowledge(); invalid_parameter_value for a lease that take() would refuse.
-- Tables:    queue_deliveries (written).
CREATE OR REPLACE FUNCTION pgcursus.extend(lease interval, VARIADIC receipts text[])
RETURNS void
LANGUAGE sql VOLATILE SECURITY DEFINER
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
  SELECT settle_receipts(receipts, 'extend', lease_ms(lease))
$$;
