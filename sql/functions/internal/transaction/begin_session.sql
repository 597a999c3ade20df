-- begin_session: starts a new producer epoch for a Kafka or SRWV transactional producer (InitProducerId).
--
-- Arguments: _transactional_id;
--            _producer, _epoch  the client's current ones, as producer_session(); NULL if it has none;
--            _timeout_ms  the transaction timeout; _max_ids, _batch  as init_producer_id().
-- Returns:   as init_producer_id(), with the producer id and epoch that producer_session() takes.
-- Errors:    as init_producer_id(); PC001 producer_fenced, producer_not_found as producer_session().
-- Tables:    producers (written), and as init_producer_id().
--
-- A retry with the same producer id and epoch gets the same result (KIP-360).
CREATE OR REPLACE FUNCTION pgcursus.begin_session(
  _transactional_id text, _producer bigint, _epoch bigint, _timeout_ms int, _max_ids bigint, _batch int)
RETURNS pgcursus.transaction_result
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _session producers;
  _answer  transaction_result;
BEGIN
  PERFORM pg_advisory_xact_lock(transaction_lock_key(_transactional_id));
  IF _epoch IS NOT NULL THEN
    SELECT p.* INTO _session FROM bumped_session(_transactional_id, _producer, _epoch) p;
    IF NOT FOUND THEN
      _session := producer_session(_transactional_id, _producer, _epoch);
    ELSIF NOT _session.fenced THEN
      _answer.more := false;
      _answer.producer_id := producer_number(_session.producer_id, _session.session_epoch)::text;
      _answer.producer_epoch := _session.session_epoch % 32768;
      RETURN _answer;
    END IF;
  END IF;
  _answer := init_producer_id(_transactional_id, _max_ids, _batch, NULL);
  UPDATE producers p
     SET previous_epoch = _session.session_epoch, timeout_ms = _timeout_ms
   WHERE p.transactional_id = _transactional_id
     AND p.producer_epoch = (SELECT c.producer_epoch FROM current_producer(_transactional_id) c)
  RETURNING p.* INTO _session;
  IF NOT _answer.more THEN
    _answer.producer_id := producer_number(_session.producer_id, _session.session_epoch)::text;
    _answer.producer_epoch := _session.session_epoch % 32768;
  END IF;
  RETURN _answer;
END
$$;
