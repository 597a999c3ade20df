-- transaction_status: the state of a transactional id's current transaction.
--
-- Arguments: _transactional_id; _batch  as in decide_transaction().
-- Returns:   state ('aborted' if none has begun) and counts; more and the affected partitions while a timed-out
--            transaction is being aborted.
-- Errors:    PC001: producer_not_found {reason}.
-- Tables:    producers (read), and as decide_transaction().
CREATE OR REPLACE FUNCTION pgcursus_internal.transaction_status(_transactional_id text, _batch int)
RETURNS pgcursus_internal.transaction_result
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _producer_row pgcursus_internal.producers;
  _transaction  pgcursus_internal.transaction_states;
  _result       pgcursus_internal.transaction_result;
BEGIN
  PERFORM pg_advisory_xact_lock(transaction_lock_key(_transactional_id));
  SELECT p.* INTO _producer_row
    FROM current_producer(_transactional_id) p;
  _transaction := transaction_of_epoch(_transactional_id, _producer_row.producer_id,
                                       _producer_row.producer_epoch);
  _result := end_overdue(_transaction, _batch);
  IF _result.state IS NOT NULL THEN
    RETURN _result;
  END IF;
  IF _transaction.state = 'open' THEN
    SELECT (SELECT count(*) FROM transaction_requests r
             WHERE r.transaction_id = _transaction.transaction_id),
           (SELECT count(*) FROM transaction_partitions p
             WHERE p.transaction_id = _transaction.transaction_id),
           (SELECT count(*) FROM transaction_offsets o
             WHERE o.transaction_id = _transaction.transaction_id)
      INTO _result.messages, _result.participants, _result.offsets;
  ELSE
    _result.messages := coalesce(_transaction.message_count, 0);
    _result.participants := coalesce(_transaction.participant_count, 0);
    _result.offsets := coalesce(_transaction.offset_count, 0);
  END IF;
  _result.more := false;
  _result.state := coalesce(_transaction.state, 'aborted');
  RETURN _result;
END
$$;
