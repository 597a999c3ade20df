-- isolate_or_withdraw: the overload of isolate() that can also withdraw the declaration. See isolate.sql.
CREATE OR REPLACE FUNCTION pgcursus.isolate(receipt text, alone boolean)
RETURNS int
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.settle_receipts(
    pgcursus_internal.caller_ticket(), ARRAY[receipt], CASE WHEN alone IS FALSE THEN 'end_isolation' ELSE 'isolate' END);
END
$$;
