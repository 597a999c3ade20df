-- end_session: ends a transaction and bumps the producer epoch (EndTxn v5, KIP-890).
--
-- Arguments: as end_session_transaction().
-- Returns:   the same, with the new producer_id and producer_epoch as begin_session(). An error leaves the epoch
--            unchanged.
-- Errors:    as end_session_transaction().
-- Tables:    producers, transaction_states (read, written), and as end_session_transaction().
--
-- With one epoch per transaction, a delayed request cannot join the next one. A retry with the old epoch gets the same
-- result. If ending takes several commits, the first fences that epoch for everything but such a retry.
CREATE OR REPLACE FUNCTION pgcursus.end_session(
  _transactional_id text, _producer bigint, _epoch bigint, _commit boolean, _principal text, _batch int)
RETURNS pgcursus.transaction_result
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _session producers;
  _answer  transaction_result;
BEGIN
  PERFORM pg_advisory_xact_lock(transaction_lock_key(_transactional_id));
  SELECT p.* INTO _session FROM bumped_session(_transactional_id, _producer, _epoch) p;
  IF FOUND AND NOT _session.fenced THEN
    SELECT t.state INTO _answer.state
      FROM transaction_states t
     WHERE t.transactional_id = _transactional_id AND t.producer_epoch = _session.producer_epoch - 1
       AND t.session_epoch = _session.previous_epoch;
    _answer.more := false;
    _answer.state := coalesce(_answer.state, 'aborted');
    IF _commit <> (_answer.state = 'committed') THEN
      _answer.refusal := CASE WHEN _commit THEN 'transaction_aborted' ELSE 'transaction_already_committed' END;
      _answer.refusal_fields := jsonb_build_object('transactional_id', _transactional_id)::text;
      RETURN _answer;
    END IF;
  ELSE
    IF _session.fenced THEN
      _answer := end_transaction(_transactional_id, _session.producer_id, _session.producer_epoch, _commit, _principal,
                                 _batch);
    ELSE
      _answer := end_session_transaction(_transactional_id, _producer, _epoch, _commit, _principal, _batch);
    END IF;
    IF _answer.more THEN
      UPDATE producers p
         SET fenced = true, previous_epoch = p.session_epoch
       WHERE p.transactional_id = _transactional_id AND NOT p.fenced
         AND p.producer_epoch = (SELECT c.producer_epoch FROM current_producer(_transactional_id) c);
    END IF;
    IF _answer.more OR _answer.refusal IS NOT NULL THEN
      RETURN _answer;
    END IF;
    UPDATE producers p
       SET previous_epoch = coalesce(p.session_epoch, p.producer_epoch), fenced = false,
           session_epoch = next_session_epoch(coalesce(p.session_epoch, p.producer_epoch)),
           producer_epoch = p.producer_epoch + 1, changed_at = clock_timestamp()
     WHERE p.transactional_id = _transactional_id
       AND p.producer_epoch = (SELECT c.producer_epoch FROM current_producer(_transactional_id) c)
    RETURNING * INTO _session;
  END IF;
  _answer.producer_id := producer_number(_session.producer_id, _session.session_epoch)::text;
  _answer.producer_epoch := _session.session_epoch % 32768;
  RETURN _answer;
END
$$;
