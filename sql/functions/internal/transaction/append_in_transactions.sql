-- append_in_transactions: append_many() for batches of which some are from Kafka or SRWV transactional producers.
--
-- Arguments: _requests  as append_many() and join_transaction().
-- Returns:   as append_many(), and status
--              no_transaction         unknown transactional id, or wrong producer id;
--              fenced                 current_value is the current epoch;
--              not_open               current_value as append_transactional();
--              transaction_timed_out  the transaction timed out and the producer has not acknowledged the abort;
--              transaction_locked     this session does not wait for the lock (lock_transaction()). Never raised.
-- Errors:    as append().
-- Tables:    transaction_partitions (written), and as join_transaction() and append().
--
-- Batches are deduplicated by session_epoch, so a producer's sequences continue from one transaction to the next.
CREATE OR REPLACE FUNCTION pgcursus_internal.append_in_transactions(_requests pgcursus_internal.append_request[])
RETURNS pgcursus_internal.append_result[]
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _results         pgcursus_internal.append_result[];
  _request         pgcursus_internal.append_request;
  _n               int := 0;
  _joined          pg_catalog.record;
  -- The producers whose transactions are joined, as "ID epoch transactional ID", and the results.
  _producers       pg_catalog.text[] := ARRAY[]::text[];
  _transaction_ids bigint[];
  _producer_ids    pg_catalog.text[];
  _epochs          bigint[];
  _producer        pg_catalog.text;
  _i               int;
  -- The requests that are not rejected here, their positions in _requests, and their results.
  _accepted        pgcursus_internal.append_request[] := ARRAY[]::append_request[];
  _positions       int[] := ARRAY[]::int[];
  _appended        pgcursus_internal.append_result[];
  _skipped         pg_catalog.text;
BEGIN
  FOREACH _request IN ARRAY _requests LOOP
    _n := _n + 1;
    IF _request.transactional_id IS NOT NULL THEN
      _producer := concat_ws(' ', _request.producer_id, _request.producer_epoch, _request.transactional_id);
      _i := array_position(_producers, _producer);
      IF _i IS NULL THEN
        _joined := join_transaction(_request);
        IF _joined.status <> 'transaction_locked' AND _request.is_strict THEN
          RAISE EXCEPTION USING ERRCODE = 'PC002', MESSAGE = _joined.status::text,
            DETAIL = jsonb_build_object('current', _joined.current_value, 'expected', NULL)::text;
        ELSIF _joined.status IS NOT NULL THEN
          _results[_n] := not_appended(_joined.status, _joined.current_value);
          CONTINUE;
        END IF;
        _producers := array_append(_producers, _producer);
        _i := cardinality(_producers);
        _transaction_ids[_i] := _joined.transaction_id;
        _producer_ids[_i] := _joined.producer_id;
        _epochs[_i] := _joined.session_epoch;
      END IF;
      _request.transaction_id := _transaction_ids[_i];
      _request.producer_id := _producer_ids[_i];
      _request.producer_epoch := _epochs[_i];
    END IF;
    -- A skipped request keeps later ones from its partition only until another partition is skipped.
    IF NOT lock_partition(_request.log_id, _request.partition) THEN
      _results[_n] := not_appended('partition_locked');
      CONTINUE;
    END IF;
    _accepted := array_append(_accepted, _request);
    _positions := array_append(_positions, _n);
  END LOOP;
  IF cardinality(_accepted) = 0 THEN
    RETURN _results;
  END IF;

  -- The accepted requests precede the skipped ones of their partition. One of them may complete a client's batch that an
  -- earlier call has begun, so lock_partition() must not skip it.
  _skipped := nullif(nullif(current_setting('pgcursus.busy_partition', true), ''), 'none');
  IF _skipped IS NULL THEN
    _appended := append_many(_accepted);
  ELSE
    PERFORM set_config('pgcursus.busy_partition', 'none', true);
    _appended := append_many(_accepted);
    PERFORM set_config('pgcursus.busy_partition', _skipped, true);
  END IF;
  INSERT INTO transaction_partitions (transaction_id, log_id, partition, first_offset, transactional_id)
  SELECT r.transaction_id, r.log_id, r.partition, r.base_offset, r.transactional_id
    FROM unnest(_accepted, _appended) r
   WHERE r.transaction_id IS NOT NULL AND r.status = 'appended'
      ON CONFLICT DO NOTHING;
  IF cardinality(_accepted) = _n THEN
    RETURN _appended;
  END IF;
  FOR _j IN 1 .. cardinality(_positions) LOOP
    _results[_positions[_j]] := _appended[_j];
  END LOOP;
  RETURN _results;
END
$$;
