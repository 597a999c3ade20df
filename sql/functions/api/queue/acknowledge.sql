-- acknowledge: marks queue records as processed.
--
-- Arguments: receipts  returned by take(), as separate arguments or a VARIADIC array.
-- Returns:   the number of receipts. The acknowledgement takes effect when the caller commits.
-- Example:   SELECT pgcursus.acknowledge($1);
-- Errors:    object_not_in_prerequisite_state if a record was already acknowledged, or its lease expired and another
--            worker polled the queue; invalid_parameter_value for an invalid receipt; insufficient_privilege if the
--            role may not read the topic.
-- Tables:    queue_deliveries (written).
--
-- On an error no record is acknowledged, and the worker's other writes in the transaction are rolled back.
CREATE OR REPLACE FUNCTION pgcursus.acknowledge(VARIADIC receipts text[])
RETURNS int
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _rest CONSTANT pg_catalog.text[] := pgcursus_internal.accept_deliveries(NULL, receipts);
BEGIN
  IF _rest IS NOT NULL THEN
    RETURN pg_catalog.cardinality(receipts) OPERATOR(pg_catalog.-) pg_catalog.cardinality(_rest)
           OPERATOR(pg_catalog.+) pgcursus_internal.settle_receipts(pgcursus_internal.caller_ticket(), _rest, 'accept');
  END IF;
  RETURN coalesce(pg_catalog.cardinality(receipts), 0);
END
$$;
