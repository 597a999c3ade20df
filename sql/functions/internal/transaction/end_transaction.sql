-- end_transaction: commits or aborts the transaction of a producer epoch.
--
-- Arguments: _transactional_id, _producer_id, _producer_epoch; _commit  true: commit; false: abort;
--            _principal  the client's principal, or NULL. A commit checks its authorization again;
--            _batch  as in decide_transaction().
-- Returns:   as decide_transaction(); a retry gets the same state and counts. These errors are returned rather than
--            raised, so that the abort of a timed-out transaction commits: transaction_aborted,
--            transaction_already_committed {transactional_id}, transaction_not_abortable {transactional_id, state}.
-- Errors:    PC001: producer_not_found {reason}, producer_fenced {...}, commit_rejected
--            {state, reason}.
-- Tables:    as decide_transaction() and check_commit().
CREATE OR REPLACE FUNCTION pgcursus_internal.end_transaction(
  _transactional_id text, _producer_id text, _producer_epoch bigint, _commit boolean,
  _principal text, _batch int)
RETURNS pgcursus_internal.transaction_result
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _transaction pgcursus_internal.transaction_states;
  _result      pgcursus_internal.transaction_result;
  _failure     pg_catalog.text;
BEGIN
  PERFORM pg_advisory_xact_lock(transaction_lock_key(_transactional_id));
  _transaction := transaction_of_epoch(_transactional_id, _producer_id, _producer_epoch);
  _result := end_overdue(_transaction, _batch);
  IF _result.more THEN
    RETURN _result;
  END IF;
  IF _result.state IS NULL THEN
    IF _transaction.state = 'open' AND _commit THEN
      _failure := check_commit(_transaction, _principal);
      IF _failure IS NOT NULL THEN
        PERFORM raise_error('commit_rejected',
                       jsonb_build_object('state', 'open', 'reason', _failure));
      END IF;
    END IF;
    IF _transaction.state = 'open' OR (_transaction.state = 'prepare_commit' AND _commit) THEN
      RETURN decide_transaction(_transaction, _commit, _batch);
    END IF;
    _result.more := false;
    _result.state := coalesce(_transaction.state, 'aborted');
    _result.messages := coalesce(_transaction.message_count, 0);
    _result.participants := coalesce(_transaction.participant_count, 0);
    _result.offsets := coalesce(_transaction.offset_count, 0);
  END IF;

  IF _result.state = 'prepare_commit' THEN
    _result.error_code := 'transaction_not_abortable';
    _result.error_fields := jsonb_build_object('transactional_id', _transactional_id,
                                                 'state', _result.state)::text;
  ELSIF _commit AND _result.state = 'aborted' THEN
    _result.error_code := 'transaction_aborted';
  ELSIF NOT _commit AND _result.state = 'committed' THEN
    _result.error_code := 'transaction_already_committed';
  END IF;
  IF _result.error_code IS NOT NULL AND _result.error_fields IS NULL THEN
    _result.error_fields := jsonb_build_object('transactional_id', _transactional_id)::text;
  END IF;
  RETURN _result;
END
$$;
