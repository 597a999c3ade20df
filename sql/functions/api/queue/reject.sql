-- reject: says that nobody will be able to process records of a work queue.
--
-- Arguments: receipts  as acknowledge().
-- Returns:   nothing. They are done, and copies go to the topic TOPIC.dlq.
-- Example:   SELECT pgcursus.reject($1);
-- Errors:    as acknowledge().
-- Tables:    queue_deliveries, staged_records (written).
CREATE OR REPLACE FUNCTION pgcursus.reject(VARIADIC receipts text[])
RETURNS void
LANGUAGE sql VOLATILE SECURITY DEFINER
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
  SELECT settle_receipts(receipts, 'reject', NULL)
$$;
