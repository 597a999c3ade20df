-- release: returns queue records for immediate redelivery to any worker.
--
-- Arguments: receipts  as acknowledge().
-- Returns:   nothing.
-- Example:   SELECT pgcursus.release($1);
-- Errors:    as acknowledge().
-- Tables:    queue_deliveries (written).
CREATE OR REPLACE FUNCTION pgcursus.release(VARIADIC receipts text[])
RETURNS void
LANGUAGE sql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT acknowledge_receipts(receipts, 'release', NULL)
$$;
