-- cross_transaction_state: locks a transaction whose writes wait, and tells how it is.
--
-- Arguments: _transaction_id.
-- Returns:   its state; NULL: there is none. An open one past its deadline becomes timed_out, and stays so if the clock is
--            set back.
-- Errors:    lock_not_available when somebody else has it for longer than lock_timeout.
-- Tables:    cross_transactions (read, written).
CREATE OR REPLACE FUNCTION pgcursus.cross_transaction_state(_transaction_id text)
RETURNS text
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  PERFORM pg_advisory_xact_lock(transaction_lock_key(_transaction_id));
  UPDATE cross_transactions t
     SET state = 'timed_out'
   WHERE t.transaction_id = _transaction_id AND t.state = 'open' AND t.deadline <= clock_timestamp();
  RETURN (SELECT t.state FROM cross_transactions t WHERE t.transaction_id = _transaction_id);
END
$$;
