-- The requests that begin and end a producer's transaction.
--
-- Problem
--   A producer may send these requests to any broker, and repeats one whose response was lost. A retry must get the
--   original result. A producer whose transaction has timed out must not commit its remaining records as a new
--   transaction.
--
-- Design
--   A transaction is a row of transaction_states, and each request takes the exclusive advisory lock of its
--   transactional ID. begin_transaction() and end_transaction() serve CRS2. begin_next_transaction() and
--   end_producer_transaction() serve Kafka and SRWV, and end_transaction_and_bump() also increments the epoch
--   (KIP-890). An open transaction must pass check_commit() before it commits, and the outcome is written by
--   decide_transaction() (transaction/completion.sql).
--
--   A broker may run several requests in one database transaction. It then calls lock_changes() first, which takes
--   their locks in the order of docs/internals/locking.md.
--
-- Invariants
--   * A producer_epoch has at most one transaction, by a unique constraint. open_transaction() increments the epoch if
--     it has been used, and only the current epoch can have an unfinished transaction.
--   * While transaction_states.timed_out is set, begin_next_transaction() rejects the producer.
--     end_producer_transaction() clears the flag when the producer aborts.
--   * An error that follows the abort of a timed-out transaction is returned instead of raised, so that the abort
--     commits.

-- end_transaction: commits or aborts the transaction of a producer epoch.
--
-- Arguments: _transactional_id, _producer_id, _producer_epoch; _commit  true: commit; false: abort;
--            _principal  the client's principal, or NULL. A commit checks its authorization again;
--            _batch  as in decide_transaction();
--            _log_epoch  in which the producer has read and written; checked unless NULL. Either may have been lost since.
-- Returns:   as decide_transaction(); a retry gets the same state and counts. These errors are returned rather than
--            raised, so that the abort of a timed-out transaction commits: transaction_aborted,
--            transaction_already_committed {transactional_id}, transaction_not_abortable {transactional_id, state}.
-- Errors:    PC001: producer_not_found {reason}, producer_fenced {...}, commit_rejected
--            {state, reason}.
-- Tables:    as decide_transaction() and check_commit().
CREATE OR REPLACE FUNCTION pgcursus_internal.end_transaction(
  _transactional_id text, _producer_id text, _producer_epoch bigint, _commit boolean,
  _principal text, _batch int, _log_epoch bigint DEFAULT NULL)
RETURNS pgcursus_internal.transaction_result
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _transaction pgcursus_internal.transaction_states;
  _result      pgcursus_internal.transaction_result;
  _failure     pg_catalog.text;
BEGIN
  PERFORM pg_advisory_xact_lock(transaction_lock_key(_transactional_id));
  _transaction := transaction_of_epoch(_transactional_id, _producer_id, _producer_epoch);
  _result := end_overdue(_transaction, _batch);
  IF _result.more THEN
    RETURN _result;
  END IF;
  IF _result.state IS NULL THEN
    IF _transaction.state = 'open' AND _commit THEN
      _failure := CASE WHEN _log_epoch <> log_epoch() THEN 'history_changed: PostgreSQL has restarted, failed over or been restored'
                       ELSE check_commit(_transaction, _principal) END;
      IF _failure IS NOT NULL THEN
        PERFORM raise_error('commit_rejected',
                       jsonb_build_object('state', 'open', 'reason', _failure));
      END IF;
    END IF;
    IF _transaction.state = 'open' OR (_transaction.state = 'prepare_commit' AND _commit) THEN
      RETURN decide_transaction(_transaction, _commit, _batch);
    END IF;
    _result.more := false;
    _result.state := coalesce(_transaction.state, 'aborted');
    _result.messages := coalesce(_transaction.message_count, 0);
    _result.participants := coalesce(_transaction.participant_count, 0);
    _result.offsets := coalesce(_transaction.offset_count, 0);
  END IF;

  IF _result.state = 'prepare_commit' THEN
    _result.error_code := 'transaction_not_abortable';
    _result.error_fields := jsonb_build_object('transactional_id', _transactional_id,
                                                 'state', _result.state)::text;
  ELSIF _commit AND _result.state = 'aborted' THEN
    _result.error_code := 'transaction_aborted';
  ELSIF NOT _commit AND _result.state = 'committed' THEN
    _result.error_code := 'transaction_already_committed';
  END IF;
  IF _result.error_code IS NOT NULL AND _result.error_fields IS NULL THEN
    _result.error_fields := jsonb_build_object('transactional_id', _transactional_id)::text;
  END IF;
  RETURN _result;
END
$$;

-- begin_transaction: begins a CRS2 transaction. Each producer epoch has at most one.
--
-- Arguments: _transactional_id, _producer_id, _producer_epoch; _timeout_ms  the transaction timeout.
-- Returns:   state, which is always 'open'.
-- Errors:    PC001: epoch_not_found {reason} for a future epoch; those of transaction_of_epoch();
--            producer_reinitialization_required {transactional_id, epoch} if the epoch already has a transaction.
-- Tables:    producers (read), transaction_states (read, written).
CREATE OR REPLACE FUNCTION pgcursus_internal.begin_transaction(
  _transactional_id text, _producer_id text, _producer_epoch bigint, _timeout_ms bigint)
RETURNS pgcursus_internal.transaction_result
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _result pgcursus_internal.transaction_result;
BEGIN
  PERFORM pg_advisory_xact_lock(transaction_lock_key(_transactional_id));
  INSERT INTO transaction_states (transactional_id, producer_id, producer_epoch, session_epoch, state, deadline)
  SELECT p.transactional_id, p.producer_id, p.producer_epoch, p.session_epoch, 'open',
         clock_timestamp() + least(_timeout_ms, 3153600000000) * interval '1 millisecond'
    FROM producers p
   WHERE p.transactional_id = _transactional_id AND NOT p.expired
     AND p.producer_id = _producer_id AND p.producer_epoch = _producer_epoch
      ON CONFLICT (transactional_id, producer_epoch) DO NOTHING;
  IF NOT FOUND THEN
    IF EXISTS (SELECT
                 FROM current_producer(_transactional_id) p
                WHERE NOT p.expired
                  AND p.producer_id = _producer_id AND p.producer_epoch < _producer_epoch) THEN
      PERFORM raise_error('epoch_not_found', jsonb_build_object('reason',
        format('epoch %s of transactional id %s has not been initialized', _producer_epoch,
               _transactional_id)));
    END IF;
    PERFORM transaction_of_epoch(_transactional_id, _producer_id, _producer_epoch);
    PERFORM raise_error('producer_reinitialization_required', jsonb_build_object(
      'transactional_id', _transactional_id, 'epoch', _producer_epoch));
  END IF;
  _result.more := false;
  _result.state := 'open';
  RETURN _result;
END
$$;

-- begin_next_transaction: begins a transaction for a Kafka or SRWV producer, unless one is open.
--
-- Arguments: _transactional_id, _producer, _epoch  as check_producer_epoch();
--            _batch  as decide_transaction().
-- Returns:   state 'open'; more, while a timed-out transaction is being aborted; or the error transaction_timed_out
--            {transactional_id}, which is returned rather than raised so that the abort commits. The producer must then
--            abort or reinitialize before it can begin another transaction.
-- Errors:    PC001: as check_producer_epoch(); transaction_committing {transactional_id}.
-- Tables:    producers, transaction_states (read, written), and as end_overdue().
CREATE OR REPLACE FUNCTION pgcursus_internal.begin_next_transaction(
  _transactional_id text, _producer bigint, _epoch bigint, _batch int)
RETURNS pgcursus_internal.transaction_result
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _producer_row pgcursus_internal.producers;
  _transaction  pgcursus_internal.transaction_states;
  _result       pgcursus_internal.transaction_result;
BEGIN
  PERFORM pg_advisory_xact_lock(transaction_lock_key(_transactional_id));
  _producer_row := check_producer_epoch(_transactional_id, _producer, _epoch);
  SELECT t.* INTO _transaction
    FROM transaction_states t
   WHERE t.transactional_id = _transactional_id AND t.producer_epoch = _producer_row.producer_epoch;
  _result := end_overdue(_transaction, _batch);
  IF _result.more THEN
    RETURN _result;
  END IF;
  _result.more := false;
  IF _result.state IS NOT NULL OR _transaction.timed_out THEN
    _result.error_code := 'transaction_timed_out';
    _result.error_fields := jsonb_build_object('transactional_id', _transactional_id)::text;
    RETURN _result;
  ELSIF _transaction.state = 'prepare_commit' THEN
    PERFORM raise_error('transaction_committing', jsonb_build_object('transactional_id', _transactional_id));
  ELSIF _transaction.state IS DISTINCT FROM 'open' THEN
    PERFORM open_transaction(_transactional_id, _producer_row.expired);
  END IF;
  _result.state := 'open';
  RETURN _result;
END
$$;

-- open_transaction: inserts a new transaction for a transactional producer.
--
-- Arguments: _transactional_id  an ID without an unfinished transaction. The caller holds its lock exclusively;
--            _is_expired  producers.expired.
-- Returns:   the transaction's id.
-- Errors:    none.
-- Tables:    producers, transaction_states (written), and as change_transactional_id_count().
--
-- A producer that has been idle for longer than transactional_id_expiration_ms still has the current epoch, and would take
-- a rejection for a fatal error. Its transactional id therefore comes back into use, even at the limit on their number.
CREATE OR REPLACE FUNCTION pgcursus_internal.open_transaction(_transactional_id text, _is_expired boolean)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _transaction_id bigint;
  _creator        text;
BEGIN
  IF _is_expired THEN
    UPDATE producers p
       SET expired = false, changed_at = clock_timestamp()
     WHERE p.transactional_id = _transactional_id
    RETURNING p.created_by INTO _creator;
    PERFORM change_transactional_id_count(_creator, 1);
  END IF;
  -- producer_epoch identifies the transaction, so each needs a new one.
  UPDATE producers p
     SET producer_epoch = p.producer_epoch + 1, changed_at = clock_timestamp()
   WHERE p.transactional_id = _transactional_id
     AND p.producer_epoch = (SELECT c.producer_epoch FROM current_producer(_transactional_id) c)
     AND EXISTS (SELECT
                   FROM transaction_states t
                  WHERE t.transactional_id = p.transactional_id AND t.producer_epoch = p.producer_epoch);
  INSERT INTO transaction_states (transactional_id, producer_id, producer_epoch, session_epoch, state, deadline)
  SELECT p.transactional_id, p.producer_id, p.producer_epoch, p.session_epoch, 'open',
         clock_timestamp() + coalesce(p.timeout_ms, 60000) * interval '1 millisecond'
    FROM current_producer(_transactional_id) p
  RETURNING transaction_id INTO _transaction_id;
  RETURN _transaction_id;
END
$$;

-- end_producer_transaction: commits or aborts a Kafka or SRWV producer's transaction, and keeps its epoch.
--
-- Arguments: _transactional_id, _producer, _epoch  as check_producer_epoch();
--            _commit, _principal, _batch  as end_transaction().
-- Returns:   as end_transaction(). A commit may also return transaction_timed_out or transaction_not_begun
--            {transactional_id}.
-- Errors:    as end_transaction() and check_producer_epoch().
-- Tables:    transaction_states (written), and as end_transaction().
CREATE OR REPLACE FUNCTION pgcursus_internal.end_producer_transaction(
  _transactional_id text, _producer bigint, _epoch bigint, _commit boolean, _principal text, _batch int)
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
  _producer_row := check_producer_epoch(_transactional_id, _producer, _epoch);
  _result := end_transaction(_transactional_id, _producer_row.producer_id, _producer_row.producer_epoch, _commit, _principal,
                             _batch);
  IF _result.more THEN
    RETURN _result;
  END IF;
  IF NOT _commit THEN
    -- The producer has acknowledged the abort.
    UPDATE transaction_states t
       SET timed_out = false
     WHERE t.transactional_id = _transactional_id AND t.producer_epoch = _producer_row.producer_epoch AND t.timed_out;
  ELSIF _result.error_code = 'transaction_aborted' THEN
    SELECT CASE WHEN t.timed_out THEN 'transaction_timed_out' WHEN t.state IS NULL THEN 'transaction_not_begun'
                ELSE 'transaction_aborted' END
      INTO _result.error_code
      FROM current_producer(_transactional_id) p
      LEFT JOIN transaction_states t USING (transactional_id, producer_epoch);
  END IF;
  RETURN _result;
END
$$;

-- end_transaction_and_bump: ends a transaction and bumps the producer epoch (EndTxn v5, KIP-890).
--
-- Arguments: as end_producer_transaction().
-- Returns:   as end_producer_transaction(), plus the new producer_id and producer_epoch as in init_producer_epoch(). An
--            error leaves the epoch unchanged.
-- Errors:    as end_producer_transaction().
-- Tables:    producers, transaction_states (read, written), and as end_producer_transaction().
--
-- With one epoch per transaction, a delayed request cannot join the next transaction. A retry with the old epoch gets
-- the same result. If ending takes several commits, the first fences that epoch for everything but such a retry.
CREATE OR REPLACE FUNCTION pgcursus_internal.end_transaction_and_bump(
  _transactional_id text, _producer bigint, _epoch bigint, _commit boolean, _principal text, _batch int)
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
  SELECT p.* INTO _producer_row FROM find_epoch_bump(_transactional_id, _producer, _epoch) p
   WHERE p.fenced OR p.ended_as IS NOT NULL;
  IF FOUND AND NOT _producer_row.fenced THEN
    _result.more := false;
    _result.state := _producer_row.ended_as;
    IF _commit <> (_result.state = 'committed') THEN
      _result.error_code := CASE WHEN _commit THEN 'transaction_aborted' ELSE 'transaction_already_committed' END;
      _result.error_fields := jsonb_build_object('transactional_id', _transactional_id)::text;
      RETURN _result;
    END IF;
  ELSE
    IF _producer_row.fenced THEN
      _result := end_transaction(_transactional_id, _producer_row.producer_id, _producer_row.producer_epoch, _commit,
                                 _principal, _batch);
    ELSE
      _result := end_producer_transaction(_transactional_id, _producer, _epoch, _commit, _principal, _batch);
    END IF;
    IF _result.more THEN
      UPDATE producers p
         SET fenced = true, previous_epoch = p.session_epoch
       WHERE p.transactional_id = _transactional_id AND NOT p.fenced
         AND p.producer_epoch = (SELECT c.producer_epoch FROM current_producer(_transactional_id) c);
    END IF;
    IF _result.more OR _result.error_code IS NOT NULL THEN
      RETURN _result;
    END IF;
    UPDATE producers p
       SET previous_epoch = p.session_epoch, fenced = false,
           ended_as = CASE WHEN _commit THEN 'committed' ELSE 'aborted' END,
           session_epoch = next_session_epoch(p.session_epoch),
           producer_epoch = p.producer_epoch + 1, changed_at = clock_timestamp()
     WHERE p.transactional_id = _transactional_id
       AND p.producer_epoch = (SELECT c.producer_epoch FROM current_producer(_transactional_id) c)
    RETURNING * INTO _producer_row;
  END IF;
  _result.producer_id := producer_number(_producer_row.producer_id, _producer_row.session_epoch)::text;
  _result.producer_epoch := _producer_row.session_epoch % 32768;
  RETURN _result;
END
$$;

-- lock_changes: takes the locks of several transaction operations that will share one database transaction.
--
-- Arguments: _transactional_ids  the IDs of all the operations; _ending  those that may end a transaction;
--            _groups  the groups that the operations refer to.
-- Returns:   nothing.
-- Errors:    lock_not_available after lock_timeout; program_limit_exceeded for more than 256 partitions: the caller
--            must run the operations separately.
-- Tables:    producers, transaction_states, transaction_partitions (read).
--
-- The lock order is transactional ids, groups, partitions (docs/internals/locking.md). Each operation follows it, but
-- several in one database transaction would not.
CREATE OR REPLACE FUNCTION pgcursus_internal.lock_changes(
  _transactional_ids text[], _ending text[], _groups text[])
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _group_keys     bigint[];
  _partition_keys bigint[];
BEGIN
  PERFORM pg_advisory_xact_lock(k.key)
     FROM (SELECT DISTINCT transaction_lock_key(i.id) AS key
             FROM unnest(_transactional_ids) AS i (id)
            ORDER BY key) k;
  -- These transactions can no longer change concurrently.
  SELECT array_agg(DISTINCT group_lock_key(t.group_name)) FILTER (WHERE t.group_name IS NOT NULL),
         array_agg(DISTINCT partition_lock_key(p.log_id, p.partition)
                   ORDER BY partition_lock_key(p.log_id, p.partition))
           FILTER (WHERE p.partition IS NOT NULL)
    INTO _group_keys, _partition_keys
    FROM unnest(_transactional_ids) AS i (id)
   CROSS JOIN LATERAL (
           SELECT t.transaction_id, t.group_name
             FROM current_producer(i.id) c
             JOIN transaction_states t USING (transactional_id, producer_epoch)
            WHERE t.state NOT IN ('committed', 'aborted')
              AND (i.id = ANY (_ending) OR t.deadline <= clock_timestamp())
            LIMIT 1) t
    LEFT JOIN LATERAL (
           SELECT p.log_id, p.partition
             FROM transaction_partitions p
            WHERE p.transaction_id = t.transaction_id AND p.marker_offset IS NULL
           OFFSET 0) p ON true;
  IF cardinality(_partition_keys) > 256 THEN
    RAISE EXCEPTION USING ERRCODE = 'program_limit_exceeded',
      MESSAGE = format('cannot lock %s partitions at once: the maximum is 256', cardinality(_partition_keys));
  END IF;
  PERFORM pg_advisory_xact_lock_shared(k.key)
     FROM (SELECT unnest(_group_keys) AS key
            UNION
           SELECT group_lock_key(g.name) FROM unnest(_groups) AS g (name)
            ORDER BY key) k;
  FOR _i IN 1 .. coalesce(cardinality(_partition_keys), 0) LOOP
    PERFORM pg_advisory_xact_lock(_partition_keys[_i]);
  END LOOP;
END
$$;

-- check_commit (private): whether an open transaction may be committed.
--
-- Arguments: _transaction; _principal  the client's principal, or NULL if unauthenticated.
-- Returns:   NULL, or the reason, which starts with an error code.
-- Errors:    none.
-- Tables:    transaction_partitions, transaction_offsets, topic_definitions, acl_entries (read), and as
--            check_pending_offsets().
--
-- Only topic policies are rechecked. The broker checked the ACL entries when it accepted the records and offsets.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_commit(
  _transaction pgcursus_internal.transaction_states, _principal text)
RETURNS text
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _failure text;
BEGIN
  SELECT CASE WHEN t.log_id IS NULL THEN 'topic_not_found: a topic of the transaction was deleted or truncated'
              WHEN p.partition >= t.partition_count THEN format('partition_not_found partition=%s', p.partition)
              ELSE format('topic_access_denied operation=write topic=%s', t.name)
         END
    INTO _failure
    FROM transaction_partitions p
    LEFT JOIN topic_definitions t USING (log_id)
   WHERE p.transaction_id = _transaction.transaction_id
     AND (t.log_id IS NULL OR p.partition >= t.partition_count
          OR ((t.auth_policy = 'deny_write'
               OR (t.auth_policy = 'acl' AND (_principal IS NULL OR NOT t.write_acl && ARRAY[_principal, '*'])))
              AND NOT has_acl_entries(t.name)))
   LIMIT 1;
  -- Without authentication the read policy does not apply to groups.
  IF _failure IS NULL AND _principal IS NOT NULL THEN
    SELECT format('topic_access_denied operation=read topic=%s', t.name)
      INTO _failure
      FROM transaction_offsets o
      JOIN topic_definitions t USING (log_id)
     WHERE o.transaction_id = _transaction.transaction_id
       AND (t.auth_policy = 'deny_read'
            OR (t.auth_policy = 'acl' AND NOT t.read_acl && ARRAY[_principal, '*']))
       AND NOT has_acl_entries(t.name)
     LIMIT 1;
  END IF;
  IF _failure IS NULL AND _transaction.group_id IS NOT NULL THEN
    _failure := check_pending_offsets(_transaction);
  END IF;
  RETURN _failure;
END
$$;
