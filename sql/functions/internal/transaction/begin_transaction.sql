-- begin_transaction: begins a CRS2 transaction. Each producer epoch has at most one.
--
-- Arguments: _transactional_id, _producer_id, _producer_epoch; _timeout_ms  the transaction timeout.
-- Returns:   state, which is always 'open'.
-- Errors:    PC001: epoch_not_found {reason} for a future epoch; those of transaction_of_epoch();
--            producer_reinitialization_required {transactional_id, epoch} if the epoch already has a transaction.
-- Tables:    producers (read), transaction_states (read, written).
CREATE OR REPLACE FUNCTION pgcursus_internal.begin_transaction(
  _transactional_id text, _producer_id text, _producer_epoch bigint, _timeout_ms bigint)
RETURNS pgcursus_internal.transaction_result
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _result pgcursus_internal.transaction_result;
BEGIN
  PERFORM pg_advisory_xact_lock(transaction_lock_key(_transactional_id));
  INSERT INTO transaction_states (transactional_id, producer_id, producer_epoch, session_epoch, state, deadline)
  SELECT p.transactional_id, p.producer_id, p.producer_epoch, p.session_epoch, 'open',
         clock_timestamp() + least(_timeout_ms, 3153600000000) * interval '1 millisecond'
    FROM producers p
   WHERE p.transactional_id = _transactional_id AND NOT p.expired
     AND p.producer_id = _producer_id AND p.producer_epoch = _producer_epoch
      ON CONFLICT (transactional_id, producer_epoch) DO NOTHING;
  IF NOT FOUND THEN
    IF EXISTS (SELECT
                 FROM current_producer(_transactional_id) p
                WHERE NOT p.expired
                  AND p.producer_id = _producer_id AND p.producer_epoch < _producer_epoch) THEN
      PERFORM raise_error('epoch_not_found', jsonb_build_object('reason',
        format('epoch %s of transactional id %s has not been initialized', _producer_epoch,
               _transactional_id)));
    END IF;
    PERFORM transaction_of_epoch(_transactional_id, _producer_id, _producer_epoch);
    PERFORM raise_error('producer_reinitialization_required', jsonb_build_object(
      'transactional_id', _transactional_id, 'epoch', _producer_epoch));
  END IF;
  _result.more := false;
  _result.state := 'open';
  RETURN _result;
END
$$;
