-- init_producer_epoch: starts a new producer epoch for a Kafka or SRWV transactional producer (InitProducerId).
--
-- Arguments: _transactional_id;
--            _producer, _epoch  the client's current producer ID and epoch, as in check_producer_epoch(), or NULL;
--            _timeout_ms  the transaction timeout; _max_ids, _batch  as init_producer_id().
-- Returns:   as init_producer_id(), with the producer id and epoch that check_producer_epoch() takes.
-- Errors:    as init_producer_id(); PC001 producer_fenced, producer_not_found as check_producer_epoch().
-- Tables:    producers (written), and as init_producer_id().
--
-- A retry with the same producer id and epoch gets the same result (KIP-360). An unknown or expired transactional id
-- starts afresh, whatever producer id and epoch come with it.
CREATE OR REPLACE FUNCTION pgcursus_internal.init_producer_epoch(
  _transactional_id text, _producer bigint, _epoch bigint, _timeout_ms int, _max_ids bigint, _batch int)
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
  IF _epoch IS NOT NULL AND EXISTS (SELECT FROM current_producer(_transactional_id) p WHERE NOT p.expired) THEN
    SELECT p.* INTO _producer_row FROM find_epoch_bump(_transactional_id, _producer, _epoch) p;
    IF NOT FOUND THEN
      _producer_row := check_producer_epoch(_transactional_id, _producer, _epoch);
    ELSIF NOT _producer_row.fenced THEN
      UPDATE producers p
         SET ended_as = NULL
       WHERE p.transactional_id = _transactional_id AND p.producer_epoch = _producer_row.producer_epoch
         AND p.ended_as IS NOT NULL;
      _result.more := false;
      _result.producer_id := producer_number(_producer_row.producer_id, _producer_row.session_epoch)::text;
      _result.producer_epoch := _producer_row.session_epoch % 32768;
      RETURN _result;
    END IF;
  END IF;
  _result := init_producer_id(_transactional_id, _max_ids, _batch, NULL);
  UPDATE producers p
     SET previous_epoch = _producer_row.session_epoch, timeout_ms = _timeout_ms
   WHERE p.transactional_id = _transactional_id
     AND p.producer_epoch = (SELECT c.producer_epoch FROM current_producer(_transactional_id) c)
  RETURNING p.* INTO _producer_row;
  IF NOT _result.more THEN
    _result.producer_id := producer_number(_producer_row.producer_id, _producer_row.session_epoch)::text;
    _result.producer_epoch := _producer_row.session_epoch % 32768;
  END IF;
  RETURN _result;
END
$$;
