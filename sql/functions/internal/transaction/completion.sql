-- Completing a transaction: writing its markers and offsets, and aborting it after a timeout.
--
-- Problem
--   A transaction's records must become visible in all partitions at once, together with its offsets. Writing all
--   markers in one database transaction would need a lock for each partition, of which there can be thousands. A
--   transaction whose producer or broker has failed must also end, because it blocks read_committed consumers.
--
-- Design
--   decide_transaction() completes a small transaction in one step. For a larger one, it first commits the state
--   prepare_commit or prepare_abort, and its caller repeats the call for each batch of markers.
--
--   force_abort() aborts a transaction without its producer's request. end_overdue() calls it for a transaction that
--   is_overdue(), and abort_for_operator() on an operator's request. The housekeeping step abort_overdue_transactions()
--   finds the timed-out transactions, and the prepared ones that no broker is completing.
--
-- Invariants
--   * decide_transaction() runs under the exclusive lock of the transactional ID, which appends hold in shared mode, so
--     no record follows a marker. It requires READ COMMITTED.
--   * The outcome of a prepared transaction never changes. Its pending offsets are stored in the step that decides the
--     outcome.
--   * All rows of transaction_partitions become resolved in the step that sets the final state, so consumers see all
--     records or none.
--   * force_abort(), and any abort that takes several steps, sets timed_out, because the producer may not know of the
--     abort.

-- decide_transaction: commits or aborts an open transaction, or continues completing a prepared one.
--
-- Arguments: _transaction  its row, open or prepared. The caller holds the transactional id's lock exclusively;
--            _commit  the outcome, which must match a prepared state;
--            _batch   the maximum number of markers per database transaction.
-- Returns:   more (call again), state, the counts, and the affected partitions.
-- Errors:    none of its own.
-- Tables:    transaction_states, transaction_partitions, record_batches, offset_commits (written),
--            transaction_requests, transaction_offsets, stream_reservations, topic_definitions,
--            partition_states (read), stream_reservations, stream_versions (written).
--
-- The exclusive lock guarantees that no append to the transaction is running and that all earlier ones are visible. It
-- requires READ COMMITTED, because each end offset must be read after waiting for the partition lock. The locks on the
-- transactional id, the group and the partitions provide the isolation instead.
--
-- Up to _batch partitions take one database transaction. With more, the outcome is committed first (prepare_commit,
-- prepare_abort) and markers follow in batches. The last batch sets the final state and resolves all partitions, so
-- readers see all records or none. Offsets commit with the outcome: the input cannot be consumed again while markers
-- are written, and the output stays beyond the last stable offset until all of it is readable.
--
-- Another caller may finish an abort that takes several steps. So the first step sets timed_out, and the producer can
-- begin no further transaction until it has received the outcome of an abort (end_producer_transaction()).
CREATE OR REPLACE FUNCTION pgcursus_internal.decide_transaction(
  _transaction pgcursus_internal.transaction_states, _commit boolean, _batch int)
RETURNS pgcursus_internal.transaction_result
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _result  transaction_result;
  _pending record;
BEGIN
  -- One more than the batch, to know whether there are more.
  SELECT array_agg(u.log_id), array_agg(u.partition)
    INTO _result.log_ids, _result.partitions
    FROM (SELECT p.log_id, p.partition
            FROM transaction_partitions p
           WHERE p.transaction_id = _transaction.transaction_id AND p.marker_offset IS NULL
           ORDER BY p.log_id, p.partition
           LIMIT _batch + 1) u;
  _result.more := coalesce(cardinality(_result.log_ids), 0) > _batch;
  IF _result.more THEN
    _result.log_ids := _result.log_ids[:_batch];
    _result.partitions := _result.partitions[:_batch];
  END IF;
  IF _result.log_ids IS NOT NULL THEN
    _result.end_offsets := append_markers(_transaction, _result.log_ids, _result.partitions, _commit,
                                          _transaction.state = 'open' AND NOT _result.more);
  END IF;

  IF _commit AND _transaction.state = 'open' THEN
    -- A transaction with one group only advances its offsets, so one that an ordinary commit has overtaken has no effect.
    FOR _pending IN
      SELECT coalesce(_transaction.group_id, o.group_id) AS group_id, array_agg(o.log_id) AS log_ids,
             array_agg(o.partition) AS partitions, array_agg(o.next_offset) AS offsets,
             array_agg(o.leader_epoch) AS leader_epochs, array_agg(o.metadata) AS metadata
        FROM transaction_offsets o
       WHERE o.transaction_id = _transaction.transaction_id
       GROUP BY 1
       ORDER BY 1
    LOOP
      PERFORM store_offsets(_pending.group_id, _pending.log_ids, _pending.partitions, _pending.offsets,
                            _may_rewind => _transaction.group_id IS NULL, _leader_epochs => _pending.leader_epochs,
                            _metadata => _pending.metadata);
    END LOOP;
  END IF;
  IF _result.more THEN
    _result.state := CASE WHEN _commit THEN 'prepare_commit' ELSE 'prepare_abort' END;
  ELSE
    IF _transaction.state <> 'open' THEN
      UPDATE transaction_partitions p
         SET resolved = true, outcome = CASE WHEN _commit THEN 'committed' ELSE 'aborted' END
       WHERE p.transaction_id = _transaction.transaction_id AND NOT p.resolved;
      SELECT array_agg(p.log_id), array_agg(p.partition), array_agg(p.marker_offset + 1)
        INTO _result.log_ids, _result.partitions, _result.end_offsets
        FROM transaction_partitions p
       WHERE p.transaction_id = _transaction.transaction_id;
    END IF;
    _result.state := CASE WHEN _commit THEN 'committed' ELSE 'aborted' END;
    IF EXISTS (SELECT FROM stream_reservations r WHERE r.transaction_id = _transaction.transaction_id) THEN
      -- Each transactional event is a row of its own in record_batches.
      INSERT INTO stream_versions (log_id, version, record_offset, base_offset, partition, byte_count, stream_key)
      SELECT r.log_id, r.version, r.record_offset, r.record_offset, r.partition, r.byte_count, r.stream_key
        FROM stream_reservations r
       WHERE r.transaction_id = _transaction.transaction_id AND _commit;
      DELETE FROM stream_reservations r WHERE r.transaction_id = _transaction.transaction_id;
    END IF;
  END IF;
  UPDATE transaction_states t
     SET state = _result.state, changed_at = clock_timestamp(),
         timed_out = t.timed_out OR _result.state = 'prepare_abort',
         message_count = CASE WHEN t.state <> 'open' THEN t.message_count
                              ELSE (SELECT coalesce(sum(r.request_count), 0) FROM transaction_requests r
                                     WHERE r.transaction_id = _transaction.transaction_id) END,
         participant_count = CASE WHEN t.state <> 'open' THEN t.participant_count
                                  ELSE (SELECT count(*) FROM transaction_partitions p
                                         WHERE p.transaction_id = _transaction.transaction_id) END,
         offset_count = CASE WHEN t.state <> 'open' THEN t.offset_count
                             ELSE (SELECT count(*) FROM transaction_offsets o
                                    WHERE o.transaction_id = _transaction.transaction_id) END
   WHERE t.transaction_id = _transaction.transaction_id
  RETURNING t.message_count, t.participant_count, t.offset_count
       INTO _result.messages, _result.participants, _result.offsets;
  RETURN _result;
END
$$;

-- force_abort: aborts an open transaction on the broker's initiative.
--
-- Arguments: _transaction, _batch  as decide_transaction();
--            _reason  timeout, init_producer_id or operator.
-- Returns:   as decide_transaction(). If the transaction has records, also aborted_id and abort_reason, which the
--            broker logs and counts.
-- Errors:    none of its own.
-- Tables:    as decide_transaction().
CREATE OR REPLACE FUNCTION pgcursus_internal.force_abort(_transaction pgcursus_internal.transaction_states, _reason text, _batch int)
RETURNS pgcursus_internal.transaction_result
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _result transaction_result;
BEGIN
  UPDATE transaction_states t SET timed_out = true WHERE t.transaction_id = _transaction.transaction_id;
  PERFORM audit('abort_transaction', 'transactional_id', _transaction.transactional_id,
                jsonb_build_object('reason', _reason));
  _result := decide_transaction(_transaction, false, _batch);
  IF _result.participants > 0 THEN
    _result.aborted_id := _transaction.transactional_id;
    _result.abort_reason := _reason;
  END IF;
  RETURN _result;
END
$$;

-- end_overdue: aborts a transaction that is past its deadline. Every operation on a transaction calls it first.
--
-- Arguments: _transaction  its row, or all NULL, under the exclusive lock of its id; _batch  as decide_transaction().
-- Returns:   as force_abort(); NULL if there was nothing to do. An abort in progress is continued.
-- Errors:    none of its own.
-- Tables:    as decide_transaction().
CREATE OR REPLACE FUNCTION pgcursus_internal.end_overdue(
  _transaction pgcursus_internal.transaction_states, _batch int)
RETURNS pgcursus_internal.transaction_result
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _result transaction_result;
BEGIN
  IF _transaction.state = 'open' AND is_overdue(_transaction.begun_at, _transaction.deadline) THEN
    _result := force_abort(_transaction, 'timeout', _batch);
  ELSIF _transaction.state = 'prepare_abort' THEN
    _result := decide_transaction(_transaction, false, _batch);
  END IF;
  RETURN _result;
END
$$;

-- is_overdue: tests whether an open transaction has timed out.
--
-- Arguments: _begun_at, _deadline  from transaction_states.
-- Tables:    as is_in_outage_grace().
--
-- A single expression without a SET clause, so that PostgreSQL inlines it.
CREATE OR REPLACE FUNCTION pgcursus_internal.is_overdue(_begun_at timestamptz, _deadline timestamptz)
RETURNS boolean
LANGUAGE sql VOLATILE
AS $$
  SELECT CASE WHEN _deadline > clock_timestamp() THEN false
              ELSE NOT pgcursus_internal.is_in_outage_grace(_begun_at, _deadline) END
$$;

-- abort_overdue_transactions: a housekeeping step that ends one timed-out or abandoned transaction.
--
-- Arguments: _batch  as decide_transaction().
-- Returns:   done  1 if it made progress; more  whether there may be another; aborted_id, abort_reason  as
--            force_abort().
-- Errors:    none.
-- Tables:    transaction_states, transaction_cleanup (read, written), and as decide_transaction().
--
-- An open transaction is aborted if is_overdue(). A prepared one is completed if its broker has not done so within 10
-- seconds. If a lock is unavailable, the transaction is left for the next pass, so that it does not block the others.
--
-- A transaction that began in the future shows that the clock was set back. Its timeout restarts, so that it does not
-- block read_committed consumers until the clock has caught up.
CREATE OR REPLACE FUNCTION pgcursus_internal.abort_overdue_transactions(
  _batch int, OUT done bigint, OUT more boolean, OUT aborted_id text, OUT abort_reason text)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _from        pgcursus_internal.transaction_cleanup := (SELECT c FROM latest_cleanup() c);
  _overdue     pg_catalog.record;
  _transaction pgcursus_internal.transaction_states;
  _result      pgcursus_internal.transaction_result;
BEGIN
  done := 0;
  more := false;
  SELECT t.transactional_id, t.transaction_id, t.deadline INTO _overdue
    FROM transaction_states t
   WHERE t.deadline > _from.overdue_after AND t.transaction_id > _from.finished_up_to
     AND t.state IN ('open', 'prepare_commit', 'prepare_abort')  -- matches the partial index
     AND CASE WHEN t.state = 'open' THEN is_overdue(t.begun_at, t.deadline)
              ELSE t.changed_at NOT BETWEEN clock_timestamp() - interval '10 seconds' AND clock_timestamp() END
   ORDER BY t.deadline
   LIMIT 1;
  IF NOT FOUND THEN
    UPDATE transaction_cleanup SET overdue_after = '-infinity' WHERE _from.overdue_after > '-infinity';
    UPDATE transaction_states t
       SET begun_at = now(), deadline = now() + (t.deadline - t.begun_at)
     WHERE t.transaction_id = ANY (ARRAY(SELECT s.transaction_id
                                           FROM transaction_states s
                                          WHERE s.state = 'open' AND s.transaction_id > _from.finished_up_to
                                            AND s.begun_at > clock_timestamp()
                                            FOR UPDATE SKIP LOCKED));
    RETURN;
  END IF;
  more := true;
  BEGIN
    -- Long enough for a busy partition, but short because appends queue behind the locks already held.
    PERFORM set_config('lock_timeout', '100ms', true);
    PERFORM pg_advisory_xact_lock(transaction_lock_key(_overdue.transactional_id));
    -- Reread under the lock.
    SELECT t.* INTO _transaction
      FROM transaction_states t
     WHERE t.transaction_id = _overdue.transaction_id;
    IF _transaction.state = 'prepare_commit' THEN
      _result := decide_transaction(_transaction, true, _batch);
    ELSE
      _result := end_overdue(_transaction, _batch);
    END IF;
    IF _result.state IS NOT NULL THEN
      done := 1;
    END IF;
    aborted_id := _result.aborted_id;
    abort_reason := _result.abort_reason;
  EXCEPTION WHEN lock_not_available THEN
    UPDATE transaction_cleanup SET overdue_after = _overdue.deadline;
  END;
END
$$;

-- abort_for_operator: aborts a transaction in all its partitions, at an operator's request. It is idempotent.
--
-- Arguments: _transactional_id, _transaction_id  as find_partition_transaction() returns them;
--            _batch  as decide_transaction().
-- Returns:   as force_abort().
-- Errors:    PC001: transaction_not_abortable {transactional_id, state} if its commit has been decided.
-- Tables:    transaction_states (read), and as force_abort().
CREATE OR REPLACE FUNCTION pgcursus_internal.abort_for_operator(_transactional_id text, _transaction_id bigint, _batch int)
RETURNS pgcursus_internal.transaction_result
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _transaction pgcursus_internal.transaction_states;
  _result      pgcursus_internal.transaction_result;
BEGIN
  PERFORM pg_advisory_xact_lock(transaction_lock_key(_transactional_id));
  SELECT t.* INTO _transaction FROM transaction_states t WHERE t.transaction_id = _transaction_id;
  IF _transaction.state = 'open' THEN
    RETURN force_abort(_transaction, 'operator', _batch);
  ELSIF _transaction.state = 'prepare_abort' THEN
    RETURN decide_transaction(_transaction, false, _batch);
  ELSIF _transaction.state IN ('prepare_commit', 'committed') THEN
    PERFORM raise_error('transaction_not_abortable',
                        jsonb_build_object('transactional_id', _transactional_id, 'state', _transaction.state));
  END IF;
  _result.more := false;
  RETURN _result;
END
$$;

-- is_in_outage_grace (private): tests whether a transaction was open during an outage that has only just ended.
--
-- Arguments: _begun_at, _deadline  from transaction_states.
-- Tables:    log_epochs (read).
--
-- A producer cannot finish its transaction while PostgreSQL is down. Kafka Streams has a timeout of ten seconds, so a
-- longer restart would abort its transaction, and the application would rebalance. The producer therefore gets some
-- more time after the outage, but no more than its timeout.
--
-- A broker knows when it reconnected. A caller of maintain() does not, and may be the first to reach the server after a
-- restart or a failover.
CREATE OR REPLACE FUNCTION pgcursus_internal.is_in_outage_grace(_begun_at timestamptz, _deadline timestamptz)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _max_grace CONSTANT interval := interval '10 s';  -- ten times the longest default pause between a Kafka client's retries
  _ended_at  CONSTANT timestamptz := greatest(
    nullif(current_setting('pgcursus.contact_since', true), '')::timestamptz,
    pg_postmaster_start_time(),
    (SELECT e.began_at FROM log_epochs e ORDER BY e.epoch DESC LIMIT 1));
BEGIN
  RETURN _begun_at < _ended_at
     AND clock_timestamp() BETWEEN _ended_at AND _ended_at + least(_deadline - _begun_at, _max_grace);
END
$$;
