-- srwv_transaction_state: locks an SRWV cross-topic transaction and returns its state.
--
-- Arguments: _transaction_id.
-- Returns:   the state; NULL if unknown. An open transaction past its deadline is marked timed_out, and stays so if the
--            clock is set back.
-- Errors:    lock_not_available after lock_timeout.
-- Tables:    srwv_transactions (read, written).
CREATE OR REPLACE FUNCTION pgcursus_internal.srwv_transaction_state(_transaction_id text)
RETURNS text
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  PERFORM pg_advisory_xact_lock(transaction_lock_key(_transaction_id));
  UPDATE srwv_transactions t
     SET state = 'timed_out'
   WHERE t.transaction_id = _transaction_id AND t.state = 'open' AND t.deadline <= clock_timestamp();
  RETURN (SELECT t.state FROM srwv_transactions t WHERE t.transaction_id = _transaction_id);
END
$$;
