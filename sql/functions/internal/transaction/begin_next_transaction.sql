-- begin_next_transaction: begins a transaction for a Kafka or SRWV producer, unless one is open.
--
-- Arguments: _transactional_id, _producer, _epoch  as producer_session();
--            _batch  as decide_transaction().
-- Returns:   state 'open'; more, while a timed-out transaction is being aborted; or the error transaction_timed_out
--            {transactional_id}, which is returned rather than raised so that the abort commits. The producer must then
--            abort or reinitialize before it can begin another transaction.
-- Errors:    PC001: as producer_session(); transaction_committing {transactional_id}.
-- Tables:    producers, transaction_states (read, written), and as end_overdue().
CREATE OR REPLACE FUNCTION pgcursus.begin_next_transaction(
  _transactional_id text, _producer bigint, _epoch bigint, _batch int)
RETURNS pgcursus.transaction_result
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _session     producers;
  _transaction transaction_states;
  _answer      transaction_result;
BEGIN
  PERFORM pg_advisory_xact_lock(transaction_lock_key(_transactional_id));
  _session := producer_session(_transactional_id, _producer, _epoch);
  SELECT t.* INTO _transaction
    FROM transaction_states t
   WHERE t.transactional_id = _transactional_id AND t.producer_epoch = _session.producer_epoch;
  _answer := end_overdue(_transaction, _batch);
  IF _answer.more THEN
    RETURN _answer;
  END IF;
  _answer.more := false;
  IF _answer.state IS NOT NULL OR _transaction.timed_out THEN
    _answer.refusal := 'transaction_timed_out';
    _answer.refusal_fields := jsonb_build_object('transactional_id', _transactional_id)::text;
    RETURN _answer;
  ELSIF _transaction.state = 'prepare_commit' THEN
    PERFORM raise_error('transaction_committing', jsonb_build_object('transactional_id', _transactional_id));
  ELSIF _transaction.state IS DISTINCT FROM 'open' THEN
    PERFORM open_transaction(_transactional_id);
  END IF;
  _answer.state := 'open';
  RETURN _answer;
END
$$;
