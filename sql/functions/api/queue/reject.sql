-- reject: moves queue records that cannot be processed to the dead-letter topic.
--
-- Arguments: receipts  as acknowledge(). The form reject(receipt, reason) takes one receipt and an error text for
--              the dead letter. A second argument that is a receipt counts as one, so a list may have any length.
-- Returns:   the number of receipts. The records are copied to the topic TOPIC.dlq and are not delivered again.
-- Example:   SELECT pgcursus.reject($1, reason => 'no such address');
-- Errors:    as acknowledge().
-- Tables:    queue_deliveries, outbox_records (written).
CREATE OR REPLACE FUNCTION pgcursus.reject(VARIADIC receipts text[])
RETURNS int
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.settle_receipts(pgcursus_internal.caller_ticket(), receipts, 'reject');
END
$$;
