-- transaction_of_epoch: validates a producer id and epoch, and returns the transaction of that epoch.
--
-- Arguments: _transactional_id, _producer_id, _producer_epoch  the values in the client's request.
-- Returns:   its row; all NULL if none has begun.
-- Errors:    PC001: producer_not_found {reason} for an unknown or expired id; producer_fenced {transactional_id,
--            current_epoch, requested_epoch} for another producer id or epoch.
-- Tables:    producers, transaction_states (read).
--
-- The caller holds the transactional id's lock exclusively, so the row cannot change concurrently.
CREATE OR REPLACE FUNCTION pgcursus_internal.transaction_of_epoch(
  _transactional_id text, _producer_id text, _producer_epoch bigint)
RETURNS pgcursus_internal.transaction_states
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _transaction   transaction_states;
  _current_epoch bigint;
BEGIN
  SELECT t.* INTO _transaction
    FROM producers p
    LEFT JOIN transaction_states t USING (transactional_id, producer_epoch)
   WHERE p.transactional_id = _transactional_id AND NOT p.expired
     AND p.producer_id = _producer_id AND p.producer_epoch = _producer_epoch;
  IF NOT FOUND THEN
    SELECT p.producer_epoch INTO _current_epoch
      FROM current_producer(_transactional_id) p
     WHERE NOT p.expired;
    IF NOT FOUND THEN
      PERFORM raise_error('producer_not_found', jsonb_build_object('reason',
        format('transactional id %s is not initialized', _transactional_id)));
    END IF;
    PERFORM raise_error('producer_fenced', jsonb_build_object(
      'transactional_id', _transactional_id,
      'current_epoch', _current_epoch,
      'requested_epoch', _producer_epoch));
  END IF;
  RETURN _transaction;
END
$$;
