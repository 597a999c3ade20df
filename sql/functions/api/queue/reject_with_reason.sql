-- reject_with_reason: the overload of reject() for one receipt and an error text. See reject.sql.
--
-- PostgreSQL also chooses this overload for reject(receipt, receipt), so a reason that is a receipt is treated as one.
CREATE OR REPLACE FUNCTION pgcursus.reject(receipt text, reason text)
RETURNS int
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  IF reason ~ '^([0-9]+-){4}[0-9a-f]{32}$' THEN
    RETURN acknowledge_receipts(ARRAY[receipt, reason], 'reject', NULL, NULL);
  END IF;
  RETURN acknowledge_receipts(ARRAY[receipt], 'reject', NULL, reason);
END
$$;
