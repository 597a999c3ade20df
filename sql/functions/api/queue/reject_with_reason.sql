-- reject_with_reason: the overload of reject() for one receipt and an error text. See reject.sql.
CREATE OR REPLACE FUNCTION pgcursus.reject(receipt text, reason text)
RETURNS int
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  RETURN acknowledge_receipts(ARRAY[receipt], 'reject', NULL, reason);
END
$$;
