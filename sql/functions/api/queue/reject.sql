-- reject: moves queue records that cannot be processed to the dead-letter topic.
--
-- Arguments: receipts  as acknowledge().
-- Returns:   nothing. The records are copied to the topic TOPIC.dlq and are not delivered again.
-- Example:   SELECT pgcursus.reject($1);
-- Errors:    as acknowledge().
-- Tables:    queue_deliveries, outbox_records (written).
CREATE OR REPLACE FUNCTION pgcursus.reject(VARIADIC receipts text[])
RETURNS void
LANGUAGE sql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT acknowledge_receipts(receipts, 'reject', NULL)
$$;
