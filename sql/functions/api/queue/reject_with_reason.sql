-- reject_with_reason: the overload of reject() for one receipt and an error text. See reject.sql.
CREATE OR REPLACE FUNCTION pgcursus.reject(receipt text, reason text)
RETURNS int
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.settle_receipts(pgcursus_internal.caller_ticket(), ARRAY[receipt], 'reject', NULL, reason);
END
$$;
