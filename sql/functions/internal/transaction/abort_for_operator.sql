-- abort_for_operator: aborts a transaction in all its partitions, at an operator's request. It is idempotent.
--
-- Arguments: _transactional_id, _transaction_id  as find_partition_transaction() returns them;
--            _batch  as decide_transaction().
-- Returns:   as force_abort().
-- Errors:    PC001: transaction_not_abortable {transactional_id, state} if its commit has been decided.
-- Tables:    transaction_states (read), and as force_abort().
CREATE OR REPLACE FUNCTION pgcursus_internal.abort_for_operator(_transactional_id text, _transaction_id bigint, _batch int)
RETURNS pgcursus_internal.transaction_result
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _transaction pgcursus_internal.transaction_states;
  _result      pgcursus_internal.transaction_result;
BEGIN
  PERFORM pg_advisory_xact_lock(transaction_lock_key(_transactional_id));
  SELECT t.* INTO _transaction FROM transaction_states t WHERE t.transaction_id = _transaction_id;
  IF _transaction.state = 'open' THEN
    RETURN force_abort(_transaction, 'operator', _batch);
  ELSIF _transaction.state = 'prepare_abort' THEN
    RETURN decide_transaction(_transaction, false, _batch);
  ELSIF _transaction.state IN ('prepare_commit', 'committed') THEN
    PERFORM raise_error('transaction_not_abortable',
                        jsonb_build_object('transactional_id', _transactional_id, 'state', _transaction.state));
  END IF;
  _result.more := false;
  RETURN _result;
END
$$;
