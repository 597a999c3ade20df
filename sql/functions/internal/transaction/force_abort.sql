-- force_abort: aborts an open transaction on the broker's initiative.
--
-- Arguments: _transaction, _batch  as decide_transaction();
--            _reason  timeout, init_producer_id or operator.
-- Returns:   as decide_transaction(). If the transaction has records, also aborted_id and abort_reason, which the
--            broker logs and counts.
-- Errors:    none of its own.
-- Tables:    as decide_transaction().
CREATE OR REPLACE FUNCTION pgcursus_internal.force_abort(_transaction pgcursus_internal.transaction_states, _reason text, _batch int)
RETURNS pgcursus_internal.transaction_result
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _result transaction_result;
BEGIN
  UPDATE transaction_states t SET timed_out = true WHERE t.transaction_id = _transaction.transaction_id;
  PERFORM audit('abort_transaction', 'transactional_id', _transaction.transactional_id,
                jsonb_build_object('reason', _reason));
  _result := decide_transaction(_transaction, false, _batch);
  IF _result.participants > 0 THEN
    _result.aborted_id := _transaction.transactional_id;
    _result.abort_reason := _reason;
  END IF;
  RETURN _result;
END
$$;
