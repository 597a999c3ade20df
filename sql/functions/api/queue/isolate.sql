-- isolate: declares that the caller runs a job alone, and that this is its last attempt.
--
-- Arguments: receipt  returned by take(). The form isolate(receipt, alone => false) withdraws the declaration, and keeps the lease.
-- Returns:   the number of receipts, which is 1.
-- Example:   SELECT pgcursus.isolate($1);
-- Errors:    as acknowledge().
-- Tables:    queue_deliveries (written).
--
-- If the lease expires, the job is dead-lettered with the error "lease expired", whatever its delivery count. Commit
-- before the job starts. extend() keeps the declaration, and release(), postpone() and retry() withdraw it. It is meant
-- for workers that call take() with concurrent.
CREATE OR REPLACE FUNCTION pgcursus.isolate(receipt text)
RETURNS int
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.settle_receipts(pgcursus_internal.caller_ticket(), ARRAY[receipt], 'isolate');
END
$$;
