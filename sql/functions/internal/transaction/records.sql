-- Appending records within a producer's transaction.
--
-- Problem
--   A transactional record goes to the log at once, but only if its producer has not been fenced and its transaction
--   cannot end during the append. A retried request must not append it twice. A broker batches the appends of many
--   clients, so its append connection must not wait for a lock.
--
-- Design
--   An append locks the transactional ID in shared mode, and then the partition. On an append connection it returns a
--   status instead of waiting; see docs/internals/locking.md.
--
--   append_in_transactions() serves Kafka and SRWV. join_transaction() validates each producer once per call, and takes
--   the lock exclusively if the batch begins a transaction (KIP-890). The log deduplicates these batches by sequence
--   number. append_transactional() serves CRS2, whose requests have one record each. It stores a run of them as one
--   row, and deduplicates each in transaction_requests. For an event, it also reserves the stream's next version in
--   stream_reservations.
--
-- Invariants
--   * Records are appended only to an open transaction that is not overdue, and its state is read after its lock has
--     been taken.
--   * The first append to a partition inserts a row into transaction_partitions in the same database transaction. That
--     row holds back the last stable offset, and makes the partition receive a marker.
--   * When a transaction's lock is busy, the later appends to that partition are skipped too (pgcursus.busy_partition),
--     which preserves the order of records.
--   * The uncommitted events of a stream belong to one transaction, and continue its versions (check_reservation()).

-- append_in_transactions: append_many() for batches of which some are from Kafka or SRWV transactional producers.
--
-- Arguments: _requests, _runs  as append_many() and join_transaction().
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
CREATE OR REPLACE FUNCTION pgcursus_internal.append_in_transactions(
  _requests pgcursus_internal.append_request[], _runs pgcursus_internal.append_run[] DEFAULT '{}')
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
  IF _skipped IS NOT NULL THEN
    PERFORM set_config('pgcursus.busy_partition', 'none', true);
  END IF;
  -- The runs describe the requests only if none is missing.
  _appended := ARRAY(SELECT r FROM append_many(_accepted, CASE WHEN cardinality(_accepted) = _n THEN _runs ELSE '{}' END) r);
  IF _skipped IS NOT NULL THEN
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

-- append_transactional: idempotently appends the records of one or more requests in an open CRS2 transaction.
--
-- Arguments: _log_id, _revision, _partition, _min_insync  as append();
--            _transactional_id, _producer_id, _producer_epoch  the transaction;
--            _requested_partition  the partition in the request; -1: chosen by the broker;
--            _client_sequences     the sequence number of each request, ascending;
--            _payloads ... _timestamps  the record of each request, as in append();
--            _is_event             the only record is an event of the stream _keys[1].
-- Returns:   as append(), and status
--              duplicate              a repeated request: current_value is the partition of the original;
--              no_transaction         unknown or expired transactional id;
--              fenced                 current_value is the current epoch;
--              not_open               current_value is 0 never begun, 1 prepare_commit, 2 prepare_abort, 3 committed,
--                                     4 aborted;
--              transaction_timed_out  the transaction must be aborted first;
--              content_differs        the sequence was used with other content;
--              over_capacity          too many records or bytes in the transaction: expected_value is the limit;
--              stream_reserved        another open transaction has appended to the event's stream;
--              other_partition        the event's stream is in partition current_value;
--              version_conflict       current_value is the stream's committed version, and expected_value the next one;
--              transaction_locked     this session does not wait for the lock (lock_partition()).
-- Errors:    as append(); serialization_failure if the same request is concurrently appended to another partition, or
--            if the requests would have different results: retry them one at a time.
-- Tables:    producers, transaction_states, stream_versions (read), transaction_requests, transaction_partitions,
--            stream_reservations (read, written), and as append().
--
-- It takes the transaction's advisory lock shared, and ending the transaction takes it exclusively. The stored sequence
-- counts the transaction's records in the partition, under the partition lock.
--
-- A row of transaction_requests for each request would cost three times as much as its record, so the requests share
-- one. That is safe only if they name their partition, whose lock then excludes a concurrent repetition. Otherwise
-- the unique index has to.
CREATE OR REPLACE FUNCTION pgcursus_internal.append_transactional(
  _log_id bigint, _revision bigint, _partition int, _min_insync int, _transactional_id text,
  _producer_id text, _producer_epoch bigint, _requested_partition int, _client_sequences bigint[],
  _payloads bytea[], _keys bytea[], _event_types text[], _schema_versions bigint[],
  _aggregate_versions bigint[], _metadata text[], _headers bytea[] DEFAULT NULL, _timestamps bigint[] DEFAULT NULL,
  _is_event boolean DEFAULT false)
RETURNS pgcursus_internal.append_result
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _known         pg_catalog.record;
  _sequence      bigint;
  _last_sequence bigint;
  _result        pgcursus_internal.append_result;
  _count         CONSTANT int := cardinality(_client_sequences);
  -- The sequence numbers in a shared row differ by at most this, which bounds the search for a repeated request.
  _max_span      CONSTANT bigint := 2048::bigint;
  _shares_row    CONSTANT boolean :=
    _count > 1 AND _requested_partition >= 0 AND _client_sequences[_count] - _client_sequences[1] <= _max_span;
  _bytes         bigint;
  _inserted      int;
  _total         bigint;
  _exceeded      bigint;
  _other_records bigint := 0::bigint;
  _other_bytes   bigint := 0::bigint;
BEGIN
  -- A NULL key would silently take no lock.
  IF _transactional_id IS NULL OR _log_id IS NULL OR _partition IS NULL OR _payloads IS NULL THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = 'transactional id, log, partition and payload must not be null';
  END IF;
  -- Lock order: transaction, then partition. A broker's connection waits for neither.
  IF coalesce(current_setting('pgcursus.busy_partition', true), '') = '' THEN
    PERFORM pg_advisory_xact_lock_shared(transaction_lock_key(_transactional_id));
  ELSIF NOT pg_try_advisory_xact_lock_shared(transaction_lock_key(_transactional_id)) THEN
    -- As in lock_partition(): later records for this partition are skipped too.
    PERFORM set_config('pgcursus.busy_partition',
                       partition_lock_key(_log_id, _partition)::text, true);
    RETURN not_appended('transaction_locked');
  END IF;
  IF (CASE WHEN current_setting('pgcursus.busy_partition', true) = 'none'  -- the common case, as in append()
           THEN pg_try_advisory_xact_lock(partition_lock_key(_log_id, _partition)) END) THEN
    NULL;
  ELSIF NOT lock_partition(_log_id, _partition) THEN
    RETURN not_appended('partition_locked');
  END IF;

  SELECT p.producer_id, p.producer_epoch, t.transaction_id, t.state, t.begun_at, t.deadline,
         r.partition AS request_partition, r.record_offset AS request_offset, l.sequence, l.byte_total
    INTO _known
    FROM current_producer(_transactional_id) p
    LEFT JOIN transaction_states t
      ON t.transactional_id = p.transactional_id AND t.producer_epoch = p.producer_epoch
    LEFT JOIN LATERAL (
           SELECT q.partition,
                  q.record_offset - coalesce(q.request_count - array_position(q.client_sequences, _client_sequences[1]), 0)
                    AS record_offset
             FROM transaction_requests q
            WHERE q.transaction_id = t.transaction_id AND q.log_id = _log_id
              AND q.requested_partition = _requested_partition
              AND q.client_sequence >= _client_sequences[1]
              AND q.client_sequence <= least(_client_sequences[_count], 9223372036854775807 - _max_span) + _max_span
              AND coalesce(q.client_sequences, ARRAY[q.client_sequence]) && _client_sequences
            ORDER BY q.client_sequence
            LIMIT 1) r ON true
    LEFT JOIN LATERAL (
           SELECT q.sequence, q.byte_total
             FROM transaction_requests q
            WHERE q.transaction_id = t.transaction_id AND q.log_id = _log_id
              AND q.partition = _partition
            ORDER BY q.sequence DESC
            LIMIT 1) l ON true
   WHERE NOT p.expired;
  IF NOT FOUND THEN
    RETURN not_appended('no_transaction');
  ELSIF _known.producer_id <> _producer_id OR _known.producer_epoch <> _producer_epoch THEN
    RETURN not_appended('fenced', _known.producer_epoch);
  ELSIF _known.state IS DISTINCT FROM 'open' THEN
    RETURN not_appended('not_open', coalesce(array_position(
      ARRAY['prepare_commit', 'prepare_abort', 'committed', 'aborted'], _known.state), 0));
  ELSIF is_overdue(_known.begun_at, _known.deadline) THEN
    RETURN not_appended('transaction_timed_out');
  ELSIF _known.request_offset IS NOT NULL AND _count > 1 THEN
    RAISE EXCEPTION USING ERRCODE = 'serialization_failure', MESSAGE = 'one of the merged requests is a repetition';
  ELSIF _known.request_offset IS NOT NULL THEN
    IF is_same_record(_log_id, _known.request_partition, _known.request_offset, _payloads[1], _keys[1], _event_types[1],
                      _schema_versions[1], _aggregate_versions[1], _metadata[1], _headers[1], _timestamps[1]) THEN
      RETURN not_appended('duplicate', _known.request_partition, _last_offset => _known.request_offset);
    END IF;
    RETURN not_appended('content_differs', _known.request_partition);
  END IF;

  IF _is_event THEN
    _result := check_reservation(_log_id, _partition, _keys[1], _aggregate_versions[1], _known.transaction_id);
    IF _result.status IS NOT NULL THEN
      RETURN _result;
    END IF;
  END IF;
  SELECT sum(record_size(r.key, r.payload, r.headers, r.event_type, r.metadata))
    INTO _bytes
    FROM (SELECT unnest(_keys), unnest(_payloads), unnest(_headers), unnest(_event_types), unnest(_metadata))
         AS r (key, payload, headers, event_type, metadata);
  _sequence := coalesce(_known.sequence, 0) + 1;
  _last_sequence := _sequence + _count - 1;
  _total := coalesce(_known.byte_total, 0) + _bytes;
  -- This partition's totals are checked for every record. Other partitions cost a lookup each, so their totals are
  -- added only at every 16th record, and for several records at once.
  IF _sequence % 16 = 1 OR _count > 1 THEN
    SELECT coalesce(sum(r.sequence), 0)::bigint, coalesce(sum(r.byte_total), 0)::bigint
      INTO _other_records, _other_bytes
      FROM transaction_partitions p
     CROSS JOIN LATERAL (
             SELECT q.sequence, q.byte_total
               FROM transaction_requests q
              WHERE q.transaction_id = p.transaction_id AND q.log_id = p.log_id
                AND q.partition = p.partition
              ORDER BY q.sequence DESC
              LIMIT 1) r
     WHERE p.transaction_id = _known.transaction_id
       AND (p.log_id, p.partition) <> (_log_id, _partition);
  END IF;

  _exceeded := CASE WHEN _last_sequence + _other_records > 10000 THEN 10000::bigint
                    WHEN _total + _other_bytes > 67108864 THEN 67108864 END;
  IF _exceeded IS NOT NULL AND _count > 1 THEN
    RAISE EXCEPTION USING ERRCODE = 'serialization_failure', MESSAGE = 'one of the merged requests exceeds a limit';
  ELSIF _exceeded IS NOT NULL THEN
    RETURN not_appended('over_capacity', _expected_value => _exceeded);
  END IF;
  _result := append(
    _log_id, _revision, _partition, _count, _bytes::int, _transaction_id => _known.transaction_id, _require_isr => true,
    _min_insync => _min_insync, _producer_id => _producer_id, _producer_epoch => _producer_epoch,
    _first_sequence => _sequence, _last_sequence => _last_sequence, _payloads => _payloads, _keys => _keys,
    _event_types => _event_types, _schema_versions => _schema_versions, _aggregate_versions => _aggregate_versions,
    _metadata => _metadata, _headers => _headers, _timestamps => _timestamps);
  IF _result.status <> 'appended' THEN
    RETURN _result;
  END IF;
  INSERT INTO transaction_requests (
    transaction_id, log_id, partition, sequence, requested_partition, client_sequence,
    record_offset, byte_total, request_count, client_sequences)
  SELECT _known.transaction_id, _log_id, _partition, _sequence + r.n - 1, _requested_partition, _client_sequences[r.n],
         _result.base_offset + r.n - 1, _total,  -- only the total of a partition's last request is read
         CASE WHEN _shares_row THEN _count ELSE 1 END, CASE WHEN _shares_row THEN _client_sequences END
    FROM generate_series(CASE WHEN _shares_row THEN _count ELSE 1 END, _count) AS r (n)
      ON CONFLICT (transaction_id, log_id, requested_partition, client_sequence) DO NOTHING;
  GET DIAGNOSTICS _inserted = ROW_COUNT;
  IF _inserted < (CASE WHEN _shares_row THEN 1 ELSE _count END) THEN
    RAISE EXCEPTION USING ERRCODE = 'serialization_failure',
      MESSAGE = 'the same request was concurrently appended to another partition';
  END IF;
  IF _is_event THEN
    INSERT INTO stream_reservations (
      log_id, stream_key, version, transaction_id, partition, record_offset, byte_count)
    VALUES (
      _log_id, short_key(_keys[1]), _aggregate_versions[1], _known.transaction_id, _partition, _result.base_offset,
      _bytes::int);
  END IF;
  IF _sequence = 1 THEN
    INSERT INTO transaction_partitions (transaction_id, log_id, partition, first_offset, transactional_id)
    VALUES (_known.transaction_id, _log_id, _partition, _result.base_offset, _transactional_id);
  END IF;
  RETURN _result;
END
$$;

-- join_transaction (private): locks and validates the transaction of a Kafka or SRWV producer for an append, or begins it.
-- Arguments: _request  its producer_id and producer_epoch are as in check_producer_epoch(), with the ID as text.
-- Returns:   status, current_value  as append_in_transactions(); NULL if the batch may be appended;
--            transaction_id, producer_id, session_epoch  the values to store with the batch.
-- Tables:    producers, transaction_states (read), and as open_transaction().
CREATE OR REPLACE FUNCTION pgcursus_internal.join_transaction(
  _request pgcursus_internal.append_request, OUT status pgcursus_internal.append_status, OUT current_value bigint,
  OUT transaction_id bigint, OUT producer_id text, OUT session_epoch bigint)
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
#variable_conflict use_column
DECLARE
  _id     CONSTANT text := _request.transactional_id;
  _known  record;
  _begins CONSTANT boolean := _request.may_begin AND NOT EXISTS (
    SELECT
      FROM current_producer(_id) p
      JOIN transaction_states t USING (transactional_id, producer_epoch)
     WHERE t.timed_out OR t.state NOT IN ('committed', 'aborted'));
BEGIN
  IF NOT lock_transaction(_id, _request.log_id, _request.partition, _begins) THEN
    status := 'transaction_locked';
    RETURN;
  ELSIF _begins THEN
    -- The later rows of the client's batch need the shared lock. Before PostgreSQL 17, an attempt without waiting fails
    -- behind a waiter even for the holder of the exclusive lock, whereas this call is granted at once.
    PERFORM pg_advisory_xact_lock_shared(transaction_lock_key(_id));
  END IF;
  SELECT p.producer_id, p.session_epoch AS epoch, p.fenced, p.expired, t.transaction_id, t.state,
         t.timed_out OR (t.state = 'open' AND is_overdue(t.begun_at, t.deadline)) AS is_late
    INTO _known
    FROM current_producer(_id) p
    LEFT JOIN transaction_states t USING (transactional_id, producer_epoch)
   WHERE NOT p.expired OR p.may_resume;
  transaction_id := _known.transaction_id;
  producer_id := _known.producer_id;
  session_epoch := _known.epoch;
  IF producer_number(_known.producer_id, _known.epoch)::text IS DISTINCT FROM _request.producer_id THEN
    status := 'no_transaction';
  ELSIF _known.fenced OR _known.epoch % 32768 <> _request.producer_epoch THEN
    status := 'fenced';
    current_value := CASE WHEN _known.fenced THEN next_session_epoch(_known.epoch) ELSE _known.epoch END % 32768;
  ELSIF _known.is_late THEN
    status := 'transaction_timed_out';
  ELSIF _begins AND coalesce(_known.state, 'committed') IN ('committed', 'aborted') THEN
    transaction_id := open_transaction(_id, _known.expired);
  ELSIF _known.state IS DISTINCT FROM 'open' THEN
    status := 'not_open';
    current_value := coalesce(array_position(
      ARRAY['prepare_commit', 'prepare_abort', 'committed', 'aborted'], _known.state), 0)::bigint;
  END IF;
END
$$;

-- lock_transaction (private): locks a transaction so that it cannot end while records are appended to it.
--
-- Arguments: _transactional_id; _log_id, _partition  the target of the append; _exclusive  lock exclusively.
-- Returns:   true: locked; false: another session holds the lock and this one does not wait.
-- Errors:    lock_not_available after lock_timeout, in a session that waits.
-- Tables:    none.
--
-- A broker's append connection does not wait. If the lock is busy, it also skips later appends to the partition; see
-- lock_partition(). This lock precedes the partition lock in the lock order.
--
-- A single expression without a SET clause, so that PostgreSQL inlines it.
CREATE OR REPLACE FUNCTION pgcursus_internal.lock_transaction(
  _transactional_id text, _log_id bigint, _partition int, _exclusive boolean)
RETURNS boolean
LANGUAGE sql VOLATILE
AS $$
  SELECT CASE WHEN coalesce(current_setting('pgcursus.busy_partition', true), '') = '' THEN
                CASE WHEN _exclusive THEN pg_advisory_xact_lock(pgcursus_internal.transaction_lock_key(_transactional_id))
                     ELSE pg_advisory_xact_lock_shared(pgcursus_internal.transaction_lock_key(_transactional_id))
                END IS NOT NULL
              WHEN CASE WHEN _exclusive THEN pg_try_advisory_xact_lock(pgcursus_internal.transaction_lock_key(_transactional_id))
                        ELSE pg_try_advisory_xact_lock_shared(pgcursus_internal.transaction_lock_key(_transactional_id))
                   END THEN true
              ELSE set_config('pgcursus.busy_partition',
                              pgcursus_internal.partition_lock_key(_log_id, _partition)::text, true) IS NULL
         END
$$;

-- is_same_record (private): whether a stored record has the given content.
--
-- Arguments: _log_id, _partition, _record_offset  the stored record;
--            _payload ... _timestamp  the content to compare; NULL for an absent field.
-- Returns:   false when it differs; true also when the record is no longer stored.
-- Errors:    none.
-- Tables:    record_batches (read).
--
-- The transaction is open, so compaction has left no gaps in the row.
CREATE OR REPLACE FUNCTION pgcursus_internal.is_same_record(
  _log_id bigint, _partition int, _record_offset bigint, _payload bytea, _key bytea,
  _event_type text, _schema_version bigint, _aggregate_version bigint, _metadata text, _headers bytea, _timestamp bigint)
RETURNS boolean
LANGUAGE sql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT coalesce((
    SELECT (b.payloads[i], b.keys[i], b.event_types[i], b.schema_versions[i],
            b.aggregate_versions[i], b.metadata[i], b.headers[i], b.timestamps[i])
           IS NOT DISTINCT FROM
           (_payload, _key, _event_type, _schema_version, _aggregate_version, _metadata, _headers, _timestamp)
      FROM record_batches b
     CROSS JOIN LATERAL (SELECT (_record_offset - b.base_offset)::int + 1) AS e (i)
     WHERE b.log_id = _log_id AND b.partition = _partition AND b.last_offset >= _record_offset
       AND b.base_offset = (SELECT batch_start(_log_id, _partition, _record_offset))), true)
$$;

-- check_reservation (private): whether an event may be appended to its stream in a transaction.
--
-- Arguments: _log_id, _partition, _key; _version  the version of the new event; _transaction_id  its transaction.
-- Returns:   NULL if it may; else other_partition, version_conflict or stream_reserved, as append_transactional().
-- Errors:    none.
-- Tables:    stream_versions, stream_reservations (read).
--
-- The caller holds the partition lock. A transaction continues after its own last event, and any other after the last
-- committed one.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_reservation(
  _log_id bigint, _partition int, _key bytea, _version bigint, _transaction_id bigint)
RETURNS pgcursus_internal.append_result
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _committed record;
  _reserved  record;
  _next      bigint;
BEGIN
  SELECT v.version, v.partition INTO _committed
    FROM stream_versions v
   WHERE v.log_id = _log_id AND v.stream_key = short_key(_key)
   ORDER BY v.version DESC
   LIMIT 1;
  _next := coalesce(_committed.version, 0) + 1;
  SELECT r.version, r.partition, r.transaction_id INTO _reserved
    FROM stream_reservations r
   WHERE r.log_id = _log_id AND r.stream_key = short_key(_key) AND r.version >= _next
   ORDER BY r.version DESC
   LIMIT 1;
  IF _reserved.transaction_id = _transaction_id THEN
    _next := _reserved.version + 1;
  END IF;
  IF coalesce(_committed.partition, _reserved.partition) <> _partition THEN
    RETURN not_appended('other_partition', coalesce(_committed.partition, _reserved.partition));
  ELSIF _version <> _next THEN
    RETURN not_appended('version_conflict', coalesce(_committed.version, 0), _expected_value => _next);
  ELSIF _reserved.transaction_id <> _transaction_id THEN
    RETURN not_appended('stream_reserved');
  END IF;
  RETURN NULL;
END
$$;
