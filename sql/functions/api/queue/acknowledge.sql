-- acknowledge: says that records of a work queue are done.
--
-- Arguments: receipts  of take(), each by itself, or an array behind VARIADIC.
-- Returns:   nothing. It counts when the caller commits, with whatever else the transaction has done.
-- Example:   SELECT pgcursus.acknowledge($1);
-- Errors:    object_not_in_prerequisite_state when one of the records is not the caller's any more, since its lease ran
--            out and another worker asked, or since it was acknowledged before: then none is done;
--            invalid_parameter_value for what is no receipt; insufficient_privilege when the topic denies reading.
-- Tables:    queue_deliveries (written).
--
-- A worker that is late is told so, by an error that takes back what the same transaction has written.
CREATE OR REPLACE FUNCTION pgcursus.acknowledge(VARIADIC receipts text[])
RETURNS void
LANGUAGE sql VOLATILE SECURITY DEFINER
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
  SELECT settle_receipts(receipts, 'accept', NULL)
$$;
