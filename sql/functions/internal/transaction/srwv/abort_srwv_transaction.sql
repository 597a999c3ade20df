-- abort_srwv_transaction: aborts an SRWV cross-topic transaction and discards its writes, unless it has ended.
--
-- Arguments: _transaction_id.
-- Returns:   nothing.
-- Errors:    as srwv_transaction_state().
-- Tables:    srwv_transactions, srwv_transaction_writes (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.abort_srwv_transaction(_transaction_id text)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  IF srwv_transaction_state(_transaction_id) IN ('open', 'timed_out') THEN
    UPDATE srwv_transactions t SET state = 'aborted' WHERE t.transaction_id = _transaction_id;
    DELETE FROM srwv_transaction_writes w WHERE w.transaction_id = _transaction_id;
  END IF;
END
$$;
