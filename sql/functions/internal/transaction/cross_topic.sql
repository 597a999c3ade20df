-- SRWV cross-topic transactions, whose records are buffered and appended at the commit.
--
-- Problem
--   An SRWV client writes to several topics in separate requests, and then commits all the records or none. No consumer
--   may see a record before the commit, whatever its isolation level, so the records cannot wait in the log.
--
-- Design
--   begin_srwv_transaction() inserts a row into srwv_transactions, and add_srwv_transaction_write() buffers each record
--   in srwv_transaction_writes. commit_srwv_transaction() locks all the partitions, and moves the records to the log in
--   one database transaction. They become ordinary records, without markers. The result stays in the transaction's row
--   for retries, until expire_srwv_transactions() deletes it.
--
-- Invariants
--   * Every write, commit and abort first calls srwv_transaction_state(), which takes the transaction's advisory lock.
--     A transaction that has left the state open never returns to it, even if the clock is set back.
--   * lock_srwv_transaction_partitions() locks at most 256 partitions, in key order, before the first append.
--   * expire_srwv_transactions() deletes the writes only of a transaction that is no longer open, so a commit never
--     finds only some of them.

-- commit_srwv_transaction: atomically appends the buffered writes of an SRWV cross-topic transaction.
--
-- Arguments: _transaction_id; _error  the broker's authorization error, or NULL; _min_insync  as append().
-- Returns:   state  committed, with topics, records and duration_ms; rejected, with reason; else as
--              srwv_transaction_state();
--            log_ids, partitions, end_offsets  the partitions that this call appended to.
--            A retry gets the same result without the arrays, until housekeeping deletes the transaction.
-- Errors:    as srwv_transaction_state(), lock_srwv_transaction_partitions() and append_srwv_transaction_writes(); the
--            transaction stays open.
-- Tables:    srwv_transactions, srwv_transaction_writes (read, written), and as lock_srwv_transaction_partitions() and
--            append_srwv_transaction_writes().
CREATE OR REPLACE FUNCTION pgcursus_internal.commit_srwv_transaction(
  _transaction_id text, _error text, _min_insync int,
  OUT state text, OUT topics int, OUT records int, OUT duration_ms bigint, OUT reason text,
  OUT log_ids bigint[], OUT partitions int[], OUT end_offsets bigint[])
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _begun_at CONSTANT pg_catalog.timestamptz := clock_timestamp();
BEGIN
  state := srwv_transaction_state(_transaction_id);
  IF state IS DISTINCT FROM 'open' THEN
    SELECT t.topic_count, t.record_count, t.duration_ms, t.reason INTO topics, records, duration_ms, reason
      FROM srwv_transactions t
     WHERE t.transaction_id = _transaction_id;
    RETURN;
  END IF;

  reason := coalesce(_error, lock_srwv_transaction_partitions(_transaction_id));
  IF reason IS NULL THEN
    state := 'committed';
    SELECT count(DISTINCT m.log_id)::int, coalesce(sum(m.record_count), 0)::int, array_agg(m.log_id),
           array_agg(m.partition), array_agg(m.end_offset)
      INTO topics, records, log_ids, partitions, end_offsets
      FROM append_srwv_transaction_writes(_transaction_id, _min_insync) m;
  ELSE
    state := 'rejected';
    DELETE FROM srwv_transaction_writes w WHERE w.transaction_id = _transaction_id;
  END IF;
  duration_ms := (extract(epoch FROM clock_timestamp() - _begun_at) * 1000)::bigint;
  UPDATE srwv_transactions t
     SET state = commit_srwv_transaction.state, topic_count = topics, record_count = records,
         duration_ms = commit_srwv_transaction.duration_ms, reason = commit_srwv_transaction.reason
   WHERE t.transaction_id = _transaction_id;
END
$$;

-- begin_srwv_transaction: begins an SRWV cross-topic transaction, whose writes are buffered until it commits.
--
-- Arguments: _producer  the client's name, or NULL; _timeout_ms  the time within which it must commit.
-- Returns:   its id: 32 random hexadecimal digits.
-- Errors:    as charge_principal().
-- Tables:    srwv_transactions (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.begin_srwv_transaction(_producer text, _timeout_ms bigint)
RETURNS text
LANGUAGE sql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  INSERT INTO srwv_transactions (transaction_id, producer, deadline, created_by)
  VALUES (replace(gen_random_uuid()::text, '-', ''), _producer, clock_timestamp() + _timeout_ms * interval '1 millisecond',
          charge_principal('max_transactional_ids', 'a cross-topic transaction'))
  RETURNING transaction_id
$$;

-- add_srwv_transaction_write: buffers a record in an SRWV cross-topic transaction.
--
-- Arguments: _transaction_id, _log_id, _partition, _key, _payload; _max_writes, _max_bytes  limits per transaction.
-- Returns:   state  as srwv_transaction_state(), or full if a limit is reached. The record was added only if it is
--              open;
--            writes  the number of buffered records.
-- Errors:    as srwv_transaction_state().
-- Tables:    srwv_transaction_writes (read, written), and as srwv_transaction_state().
CREATE OR REPLACE FUNCTION pgcursus_internal.add_srwv_transaction_write(
  _transaction_id text, _log_id bigint, _partition int, _key bytea, _payload bytea, _max_writes int, _max_bytes bigint,
  OUT state text, OUT writes int)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _byte_total bigint;
BEGIN
  state := srwv_transaction_state(_transaction_id);
  SELECT w.number, w.byte_total INTO writes, _byte_total
    FROM srwv_transaction_writes w
   WHERE w.transaction_id = _transaction_id
   ORDER BY w.number DESC
   LIMIT 1;
  writes := coalesce(writes, 0);
  _byte_total := coalesce(_byte_total, 0) + record_size(_key, _payload);
  IF state = 'open' AND (writes >= _max_writes OR _byte_total > _max_bytes) THEN
    state := 'full';
  ELSIF state = 'open' THEN
    PERFORM check_storage_limit();
    writes := writes + 1;
    INSERT INTO srwv_transaction_writes (transaction_id, number, log_id, partition, byte_total, key, payload)
    VALUES (_transaction_id, writes, _log_id, _partition, _byte_total, _key, _payload);
  END IF;
END
$$;

-- srwv_transaction_topics: the topics that an SRWV cross-topic transaction writes to, for the broker to authorize.
--
-- Arguments: _transaction_id.
-- Returns:   their names, without topics that have since been truncated or deleted.
-- Errors:    none.
-- Tables:    srwv_transaction_writes, topic_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.srwv_transaction_topics(_transaction_id text)
RETURNS TABLE (topic text)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT t.name
    FROM topic_definitions t
   WHERE t.log_id IN (SELECT w.log_id FROM srwv_transaction_writes w WHERE w.transaction_id = _transaction_id)
$$;

-- abort_srwv_transaction: aborts an SRWV cross-topic transaction and discards its writes, unless it has ended.
--
-- Arguments: _transaction_id.
-- Returns:   nothing.
-- Errors:    as srwv_transaction_state().
-- Tables:    srwv_transactions, srwv_transaction_writes (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.abort_srwv_transaction(_transaction_id text)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  IF srwv_transaction_state(_transaction_id) IN ('open', 'timed_out') THEN
    UPDATE srwv_transactions t SET state = 'aborted' WHERE t.transaction_id = _transaction_id;
    DELETE FROM srwv_transaction_writes w WHERE w.transaction_id = _transaction_id;
  END IF;
END
$$;

-- expire_srwv_transactions: a housekeeping step that deletes expired SRWV cross-topic transactions and their writes.
--
-- Arguments: none.
-- Returns:   done  rows removed; more  whether there may be others.
-- Errors:    none.
-- Tables:    srwv_transactions, srwv_transaction_writes (read, written).
--
-- It waits a minute past the deadline, so that a late client gets the timeout error. An open transaction is first
-- marked as timed out, under its lock: a commit that is still running, or that follows a clock step, must not find only
-- some of its writes.
CREATE OR REPLACE FUNCTION pgcursus_internal.expire_srwv_transactions(OUT done bigint, OUT more boolean)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _limit     CONSTANT int := 1000;
  _max_locks CONSTANT int := 50;
  _from      CONSTANT pg_catalog.timestamptz := sweep_start('pgcursus.srwv_sweep');
  _before    CONSTANT pg_catalog.timestamptz := now() - interval '1 minute';
  _over      pg_catalog.text[];
  _id        pg_catalog.text;
  _marked    int := 0;
  _removed   bigint;
BEGIN
  FOR _id IN
    SELECT t.transaction_id
      FROM srwv_transactions t
     WHERE t.deadline >= _from AND t.deadline < _before AND t.state = 'open'
     LIMIT _max_locks
  LOOP
    CONTINUE WHEN NOT pg_try_advisory_xact_lock(transaction_lock_key(_id));
    PERFORM srwv_transaction_state(_id);
    _marked := _marked + 1;
  END LOOP;
  _over := ARRAY(SELECT t.transaction_id
                   FROM srwv_transactions t
                  WHERE t.deadline >= _from AND t.deadline < _before AND t.state <> 'open'
                  ORDER BY t.deadline
                  LIMIT _limit);
  DELETE FROM srwv_transaction_writes w
   WHERE w.ctid = ANY (ARRAY(SELECT o.ctid  -- not a join; see expire_producers()
                               FROM srwv_transaction_writes o
                              WHERE o.transaction_id = ANY (_over)
                              LIMIT _limit));
  GET DIAGNOSTICS done = ROW_COUNT;
  more := done = _limit;
  IF NOT more THEN
    DELETE FROM srwv_transactions t WHERE t.transaction_id = ANY (_over);
    GET DIAGNOSTICS _removed = ROW_COUNT;
    done := done + _removed;
    more := _removed = _limit OR _marked = _max_locks;
  END IF;
  PERFORM end_sweep('pgcursus.srwv_sweep', CASE WHEN more THEN _from ELSE _before END);
END
$$;

-- srwv_transaction_state (private): locks an SRWV cross-topic transaction and returns its state.
--
-- Arguments: _transaction_id.
-- Returns:   the state; NULL if unknown. An open transaction past its deadline is marked timed_out, and stays so if the
--            clock is set back.
-- Errors:    lock_not_available after lock_timeout.
-- Tables:    srwv_transactions (read, written).
CREATE OR REPLACE FUNCTION pgcursus_internal.srwv_transaction_state(_transaction_id text)
RETURNS text
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  PERFORM pg_advisory_xact_lock(transaction_lock_key(_transaction_id));
  UPDATE srwv_transactions t
     SET state = 'timed_out'
   WHERE t.transaction_id = _transaction_id AND t.state = 'open' AND t.deadline <= clock_timestamp();
  RETURN (SELECT t.state FROM srwv_transactions t WHERE t.transaction_id = _transaction_id);
END
$$;

-- lock_srwv_transaction_partitions (private): locks the partitions of an SRWV cross-topic transaction, in lock order.
--
-- Arguments: _transaction_id.
-- Returns:   NULL, or the reason why the transaction cannot commit.
-- Errors:    lock_not_available after lock_timeout.
-- Tables:    srwv_transaction_writes, topic_definitions (read).
--
-- The locks also prevent truncation and deletion of the topics.
CREATE OR REPLACE FUNCTION pgcursus_internal.lock_srwv_transaction_partitions(_transaction_id text)
RETURNS text
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _max_partitions CONSTANT int := 256;  -- each takes an advisory lock
  _log_ids        bigint[];
  _partitions     int[];
BEGIN
  SELECT array_agg(p.log_id), array_agg(p.partition) INTO _log_ids, _partitions
    FROM (SELECT DISTINCT w.log_id, w.partition
            FROM srwv_transaction_writes w
           WHERE w.transaction_id = _transaction_id
           ORDER BY w.log_id, w.partition) p;
  IF cardinality(_partitions) > _max_partitions THEN
    RETURN format('transaction writes to %s partitions, but the maximum is %s', cardinality(_partitions), _max_partitions);
  END IF;
  FOR _i IN 1 .. coalesce(cardinality(_partitions), 0) LOOP
    PERFORM pg_advisory_xact_lock(partition_lock_key(_log_ids[_i], _partitions[_i]));
  END LOOP;
  RETURN (SELECT CASE WHEN t.name IS NOT NULL THEN append_rejection(t)
                      ELSE 'a topic was truncated or deleted after it was written to' END
            FROM unnest(_log_ids) AS l (log_id)
            LEFT JOIN topic_definitions t USING (log_id)
           WHERE t.name IS NULL OR append_rejection(t) IS NOT NULL
           LIMIT 1);
END
$$;

-- append_srwv_transaction_writes (private): moves the buffered writes of an SRWV cross-topic transaction to the log.
--
-- Arguments: _transaction_id  a transaction whose partitions exist and are locked by the caller;
--            _min_insync  as in append().
-- Returns:   one row per appended batch, in partition and offset order.
-- Errors:    lock_not_available while a synchronous standby is missing: retry; insufficient_resources if a topic's
--            min.insync.replicas is not met.
-- Tables:    srwv_transaction_writes, and as append() (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.append_srwv_transaction_writes(_transaction_id text, _min_insync int)
RETURNS TABLE (log_id bigint, partition int, end_offset bigint, record_count int)
LANGUAGE plpgsql VOLATILE
AS $$
#variable_conflict use_column
DECLARE
  _batch  record;
  _result append_result;
BEGIN
  PERFORM check_standbys();
  FOR _batch IN
    WITH taken AS (
      DELETE FROM srwv_transaction_writes w WHERE w.transaction_id = _transaction_id RETURNING w.*
    )
    -- Batches of about 256 KiB, like a broker's.
    SELECT t.log_id, t.partition, count(*)::int AS record_count, array_agg(t.payload ORDER BY t.number) AS payloads,
           CASE WHEN count(t.key) > 0 THEN array_agg(t.key ORDER BY t.number) END AS keys
      FROM taken t
     GROUP BY t.log_id, t.partition, t.byte_total / 262144
     ORDER BY t.log_id, t.partition, t.byte_total / 262144
  LOOP
    _result := append(
      _batch.log_id, NULL, _batch.partition, _batch.record_count, NULL,
      _require_isr => true, _min_insync => _min_insync, _payloads => _batch.payloads, _keys => _batch.keys);
    IF _result.status = 'standby_missing' THEN
      RAISE EXCEPTION USING ERRCODE = 'lock_not_available', MESSAGE = 'a synchronous standby is missing';
    ELSIF _result.status = 'too_few_replicas' THEN
      RAISE EXCEPTION USING ERRCODE = 'insufficient_resources',  -- the client does not receive a hint
        MESSAGE = concat_ws('. ', describe_missing_copies(topic_of_log(_batch.log_id), _result.expected_value::int), missing_copies_hint());
    ELSIF _result.status <> 'appended' THEN
      PERFORM fail_append(_batch.log_id, _batch.partition, describe_rejection(_result));
    END IF;
    log_id := _batch.log_id;
    partition := _batch.partition;
    end_offset := _result.last_offset + 1;
    record_count := _batch.record_count;
    RETURN NEXT;
  END LOOP;
END
$$;
