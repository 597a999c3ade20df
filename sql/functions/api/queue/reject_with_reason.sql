-- reject_with_reason: the overload of reject() for one receipt and an error text. See reject.sql.
CREATE OR REPLACE FUNCTION pgcursus.reject(receipt text, reason text)
RETURNS int
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  -- PostgreSQL also chooses this overload for a list of two receipts. The pattern is stricter than is_receipt(), which
  -- accepts a text such as 2026-12-31-23-59.
  IF reason OPERATOR(pg_catalog.~) '^([0-9]+-){4}[0-9a-f]{32}$' THEN
    RETURN pgcursus_internal.settle_receipts(pgcursus_internal.caller_ticket(), ARRAY[receipt, reason], 'reject');
  END IF;
  RETURN pgcursus_internal.settle_receipts(pgcursus_internal.caller_ticket(), ARRAY[receipt], 'reject', NULL, reason);
END
$$;
