-- end_producer_transaction: commits or aborts a Kafka or SRWV producer's transaction, and keeps its epoch.
--
-- Arguments: _transactional_id, _producer, _epoch  as check_producer_epoch();
--            _commit, _principal, _batch  as end_transaction().
-- Returns:   as end_transaction(). A commit may also return transaction_timed_out or transaction_not_begun
--            {transactional_id}.
-- Errors:    as end_transaction() and check_producer_epoch().
-- Tables:    transaction_states (written), and as end_transaction().
CREATE OR REPLACE FUNCTION pgcursus_internal.end_producer_transaction(
  _transactional_id text, _producer bigint, _epoch bigint, _commit boolean, _principal text, _batch int)
RETURNS pgcursus_internal.transaction_result
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _producer_row pgcursus_internal.producers;
  _result       pgcursus_internal.transaction_result;
BEGIN
  PERFORM pg_advisory_xact_lock(transaction_lock_key(_transactional_id));
  _producer_row := check_producer_epoch(_transactional_id, _producer, _epoch);
  _result := end_transaction(_transactional_id, _producer_row.producer_id, _producer_row.producer_epoch, _commit, _principal,
                             _batch);
  IF _result.more THEN
    RETURN _result;
  END IF;
  IF NOT _commit THEN
    -- The producer has acknowledged the abort.
    UPDATE transaction_states t
       SET timed_out = false
     WHERE t.transactional_id = _transactional_id AND t.producer_epoch = _producer_row.producer_epoch AND t.timed_out;
  ELSIF _result.error_code = 'transaction_aborted' THEN
    SELECT CASE WHEN t.timed_out THEN 'transaction_timed_out' WHEN t.state IS NULL THEN 'transaction_not_begun'
                ELSE 'transaction_aborted' END
      INTO _result.error_code
      FROM current_producer(_transactional_id) p
      LEFT JOIN transaction_states t USING (transactional_id, producer_epoch);
  END IF;
  RETURN _result;
END
$$;
