-- append_in_transaction: appends a batch in the open transaction of a Kafka or SRWV transactional producer.
--
-- Arguments: _transactional_id;
--            _may_begin  begin a transaction if none is open (KIP-890);
--            _producer_id, _producer_epoch  as check_producer_epoch(), with the id as text;
--            the rest  as append().
-- Returns:   as append(), and status
--              no_transaction         unknown transactional id, or wrong producer id;
--              fenced                 current_value is the current epoch;
--              not_open               current_value as append_transactional();
--              transaction_timed_out  the transaction timed out and the producer has not acknowledged the abort;
--              transaction_locked     this session does not wait for the lock (lock_transaction()). Never raised.
-- Errors:    as append().
-- Tables:    producers (read), transaction_states, transaction_partitions (read, written), and as append().
--
-- Batches are deduplicated by session_epoch, so a producer's sequences continue from one transaction to the next.
CREATE OR REPLACE FUNCTION pgcursus_internal.append_in_transaction(
  _transactional_id text, _may_begin boolean,
  _log_id bigint, _revision bigint, _partition int, _record_count int, _byte_count int,
  _idempotent boolean, _require_isr boolean, _min_insync int, _strict boolean,
  _producer_id text, _producer_epoch bigint, _first_sequence bigint, _last_sequence bigint,
  _payloads bytea[] DEFAULT NULL, _keys bytea[] DEFAULT NULL, _timestamps bigint[] DEFAULT NULL,
  _sequences bigint[] DEFAULT NULL, _producer_ids text[] DEFAULT NULL, _producer_epochs bigint[] DEFAULT NULL,
  _event_types text[] DEFAULT NULL, _schema_versions bigint[] DEFAULT NULL, _aggregate_versions bigint[] DEFAULT NULL,
  _metadata text[] DEFAULT NULL, _event_ids text[] DEFAULT NULL, _payload_digests text[] DEFAULT NULL,
  _headers bytea[] DEFAULT NULL, _max_timestamp bigint DEFAULT NULL, _is_kafka_batch boolean DEFAULT false,
  _compression int DEFAULT NULL, _packed bytea DEFAULT NULL, _packed_timestamp bigint DEFAULT NULL,
  _timestamp_starts int[] DEFAULT NULL, _follows_failure boolean DEFAULT false)
RETURNS pgcursus_internal.append_result
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _known  record;
  _result append_result;
  _begins boolean := _may_begin AND NOT EXISTS (
    SELECT
      FROM current_producer(_transactional_id) p
      JOIN transaction_states t USING (transactional_id, producer_epoch)
     WHERE t.timed_out OR t.state NOT IN ('committed', 'aborted'));
BEGIN
  IF NOT lock_transaction(_transactional_id, _log_id, _partition, _begins) THEN
    RETURN not_appended('transaction_locked');
  END IF;
  SELECT p.producer_id, coalesce(p.session_epoch, p.producer_epoch) AS epoch, p.fenced, t.transaction_id, t.state,
         t.timed_out OR (t.state = 'open' AND t.deadline <= clock_timestamp()) AS is_late
    INTO _known
    FROM current_producer(_transactional_id) p
    LEFT JOIN transaction_states t USING (transactional_id, producer_epoch)
   WHERE NOT p.expired;
  IF producer_number(_known.producer_id, _known.epoch)::text IS DISTINCT FROM _producer_id THEN
    _result.status := 'no_transaction';
  ELSIF _known.fenced OR _known.epoch % 32768 <> _producer_epoch THEN
    _result.status := 'fenced';
    _result.current_value := CASE WHEN _known.fenced THEN next_session_epoch(_known.epoch) ELSE _known.epoch END % 32768;
  ELSIF _known.is_late THEN
    _result.status := 'transaction_timed_out';
  ELSIF _begins AND coalesce(_known.state, 'committed') IN ('committed', 'aborted') THEN
    _known.transaction_id := open_transaction(_transactional_id);
  ELSIF _known.state IS DISTINCT FROM 'open' THEN
    _result.status := 'not_open';
    _result.current_value := coalesce(array_position(
      ARRAY['prepare_commit', 'prepare_abort', 'committed', 'aborted'], _known.state), 0)::bigint;
  END IF;
  IF _result.status IS NOT NULL THEN
    IF _strict THEN
      RAISE EXCEPTION USING ERRCODE = 'PC002', MESSAGE = _result.status::text,
        DETAIL = jsonb_build_object('current', _result.current_value, 'expected', NULL)::text;
    END IF;
    _result.appended_count := 0;
    RETURN _result;
  END IF;

  _result := append(
    _log_id, _revision, _partition, _record_count, _byte_count, _transaction_id => _known.transaction_id,
    _idempotent => _idempotent, _require_isr => _require_isr, _min_insync => _min_insync, _strict => _strict,
    _producer_id => _known.producer_id, _producer_epoch => _known.epoch, _first_sequence => _first_sequence,
    _last_sequence => _last_sequence, _payloads => _payloads, _keys => _keys, _timestamps => _timestamps,
    _sequences => _sequences, _producer_ids => _producer_ids, _producer_epochs => _producer_epochs,
    _event_types => _event_types, _schema_versions => _schema_versions, _aggregate_versions => _aggregate_versions,
    _metadata => _metadata, _event_ids => _event_ids, _payload_digests => _payload_digests, _headers => _headers,
    _is_kafka_batch => _is_kafka_batch, _max_timestamp => _max_timestamp, _compression => _compression,
    _packed => _packed, _packed_timestamp => _packed_timestamp, _timestamp_starts => _timestamp_starts,
    _follows_failure => _follows_failure);
  IF _result.status = 'appended' THEN
    INSERT INTO transaction_partitions (transaction_id, log_id, partition, first_offset, transactional_id)
    VALUES (_known.transaction_id, _log_id, _partition, _result.base_offset, _transactional_id)
        ON CONFLICT DO NOTHING;
  END IF;
  RETURN _result;
END
$$;
