-- producer_session: validates the numeric producer id and epoch of a Kafka or SRWV transactional producer.
--
-- Arguments: _transactional_id  locked by the caller; _producer  as producer_number(); _epoch  session_epoch modulo
--            32768.
-- Returns:   the row of producers.
-- Errors:    PC001: producer_not_found {reason}, producer_fenced {transactional_id, current_epoch, requested_epoch}.
-- Tables:    producers (read).
CREATE OR REPLACE FUNCTION pgcursus.producer_session(_transactional_id text, _producer bigint, _epoch bigint)
RETURNS pgcursus.producers
LANGUAGE plpgsql STABLE
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _session producers;
BEGIN
  SELECT p.* INTO _session FROM current_producer(_transactional_id) p WHERE NOT p.expired;
  _session.session_epoch := coalesce(_session.session_epoch, _session.producer_epoch);
  IF producer_number(_session.producer_id, _session.session_epoch) IS DISTINCT FROM _producer THEN
    PERFORM raise_error('producer_not_found', jsonb_build_object('reason', CASE
      WHEN _session.producer_id IS NULL THEN format('transactional id %s is not initialised', _transactional_id)
      ELSE format('transactional id %s has another producer', _transactional_id) END));
  END IF;
  IF _session.fenced OR _session.session_epoch % 32768 <> _epoch THEN
    PERFORM raise_error('producer_fenced', jsonb_build_object(
      'transactional_id', _transactional_id, 'requested_epoch', _epoch,
      'current_epoch', CASE WHEN _session.fenced THEN next_session_epoch(_session.session_epoch)
                            ELSE _session.session_epoch END % 32768));
  END IF;
  RETURN _session;
END
$$;
