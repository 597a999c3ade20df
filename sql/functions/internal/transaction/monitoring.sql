-- Describing transactions and their producers.
--
-- Problem
--   An operator needs to find the transaction that blocks a partition's consumers, and a client needs the state of its
--   own transaction. Kafka's tools identify producers by number, whereas the tables use text IDs and two epochs
--   (transaction/producers.sql).
--
-- Design
--   list_transactional_ids(), describe_transactional_ids() and partition_producers() serve ListTransactions,
--   DescribeTransactions and DescribeProducers, and convert the IDs with producer_number().
--   find_partition_transaction() finds the transaction that an operator wants to abort. list_transactions() and
--   transaction_status() report the unfinished transactions and the state of one transactional ID.
--
-- Invariants
--   * Only transaction_status() locks or writes. It first aborts a transaction that has timed out, and so never reports
--     that transaction as open.
--   * list_transactional_ids() and describe_transactional_ids() omit expired IDs, whose rows are never deleted.

-- list_transactional_ids: lists transactional producers (Kafka's ListTransactions).
--
-- Arguments: the filters, each of which may be NULL:
--            _states  the transaction states; _producers  the producer IDs, as producer_number() computes them;
--            _least_age_ms  the minimum age of an unfinished transaction.
-- Returns:   producer, epoch  as check_producer_epoch(); state  as in transaction_states, or empty if none has begun
--            since the producer was initialized.
-- Errors:    none.
-- Tables:    producers, transaction_states (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.list_transactional_ids(
  _states text[], _producers bigint[], _least_age_ms bigint)
RETURNS TABLE (transactional_id text, producer bigint, state text, epoch bigint)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  RETURN QUERY
  SELECT p.transactional_id, producer_number(p.producer_id, p.session_epoch),
         coalesce(t.state, p.ended_as, 'empty'), p.session_epoch % 32768
    FROM unexpired_producers() p
    LEFT JOIN transaction_states t USING (transactional_id, producer_epoch)
   WHERE (_states IS NULL OR coalesce(t.state, p.ended_as, 'empty') IN (SELECT unnest(_states)))
     AND (_producers IS NULL
          OR producer_number(p.producer_id, p.session_epoch) IN (SELECT unnest(_producers)))
     AND (_least_age_ms IS NULL
          OR (t.state NOT IN ('committed', 'aborted')
              AND t.begun_at <= clock_timestamp() - least(_least_age_ms, 3153600000000) * interval '1 millisecond'))
   ORDER BY p.transactional_id;
END
$$;

-- describe_transactional_ids: describes transactional producers and their current transactions (Kafka's
-- DescribeTransactions).
--
-- Arguments: _transactional_ids.
-- Returns:   one row per known ID, unordered:
--            producer, epoch, state  as in list_transactional_ids();
--            timeout_ms  the transaction timeout; NULL: the broker's default;
--            begun_at  the start of the latest transaction, or NULL;
--            topics, partitions  the unresolved partitions of that transaction.
-- Errors:    none.
-- Tables:    producers, transaction_states, transaction_partitions, topic_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.describe_transactional_ids(_transactional_ids text[])
RETURNS TABLE (
  transactional_id text, producer bigint, epoch bigint, state text, timeout_ms int, begun_at timestamptz,
  topics text[], partitions int[])
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT p.transactional_id, producer_number(p.producer_id, p.session_epoch),
         p.session_epoch % 32768,
         coalesce(t.state, p.ended_as, 'empty'), p.timeout_ms, coalesce(t.begun_at, e.begun_at, CASE WHEN p.ended_as IS NOT NULL THEN p.changed_at END),
         x.topics, x.partitions
    FROM producers p
    LEFT JOIN transaction_states t USING (transactional_id, producer_epoch)
    LEFT JOIN transaction_states e  -- the transaction whose end bumped the epoch
      ON p.ended_as IS NOT NULL AND e.transactional_id = p.transactional_id
     AND e.producer_epoch = p.producer_epoch - 1 AND e.session_epoch = p.previous_epoch
    LEFT JOIN LATERAL (
           SELECT array_agg(d.name ORDER BY d.name, q.partition) AS topics,
                  array_agg(q.partition ORDER BY d.name, q.partition) AS partitions
             FROM transaction_partitions q
             JOIN topic_definitions d USING (log_id)
            WHERE q.transaction_id = t.transaction_id AND NOT q.resolved) x ON true
   WHERE p.transactional_id = ANY (_transactional_ids) AND NOT p.expired
$$;

-- partition_producers: the idempotent producers that recently wrote to a partition (Kafka's DescribeProducers).
--
-- Arguments: _log_id, _partition.
-- Returns:   producer  as producer_number(); epoch; last_sequence  NULL if its transaction has ended; appended_at;
--            first_offset  the first offset of its open transaction, or NULL.
-- Errors:    none.
-- Tables:    newest_batches, transaction_partitions (read).
--
-- A loose index scan: it visits each producer rather than each batch.
CREATE OR REPLACE FUNCTION pgcursus_internal.partition_producers(_log_id bigint, _partition int)
RETURNS TABLE (producer bigint, epoch bigint, last_sequence bigint, appended_at timestamptz, first_offset bigint)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _producer_id    pg_catalog.text := '';
  _transaction_id bigint;
BEGIN
  LOOP
    SELECT b.producer_id INTO _producer_id
      FROM newest_batches b
     WHERE b.log_id = _log_id AND b.partition = _partition AND b.producer_id > _producer_id
       AND is_in_producer_index(b.idempotent)
     ORDER BY b.producer_id
     LIMIT 1;
    EXIT WHEN NOT FOUND;
    CONTINUE WHEN producer_number(_producer_id) IS NULL;
    SELECT producer_number(_producer_id, b.producer_epoch), b.producer_epoch % 32768, b.last_sequence, b.appended_at,
           b.transaction_id
      INTO producer, epoch, last_sequence, appended_at, _transaction_id
      FROM newest_batches b
     WHERE b.log_id = _log_id AND b.partition = _partition AND b.producer_id = _producer_id
       AND is_in_producer_index(b.idempotent)
     ORDER BY b.producer_epoch DESC, b.last_sequence DESC
     LIMIT 1;
    SELECT x.first_offset INTO first_offset
      FROM transaction_partitions x
     WHERE x.transaction_id = _transaction_id AND x.log_id = _log_id AND x.partition = _partition AND NOT x.resolved;
    IF _transaction_id IS NOT NULL AND NOT FOUND THEN
      last_sequence := NULL;
    END IF;
    RETURN NEXT;
  END LOOP;
END
$$;

-- find_partition_transaction: the unresolved transaction that a producer has in a partition.
--
-- Arguments: _log_id, _partition; _producer  as producer_number().
-- Returns:   at most one row; epoch  as partition_producers().
-- Errors:    none.
-- Tables:    transaction_partitions, transaction_states (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.find_partition_transaction(_log_id bigint, _partition int, _producer bigint)
RETURNS TABLE (transactional_id text, transaction_id bigint, epoch bigint)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT t.transactional_id, t.transaction_id, t.session_epoch % 32768
    FROM transaction_partitions x
    JOIN transaction_states t USING (transaction_id)
   WHERE x.log_id = _log_id AND x.partition = _partition AND NOT x.resolved
     AND producer_number(t.producer_id, t.session_epoch) = _producer
$$;

-- list_transactions: the unfinished transactions, oldest first.
--
-- Arguments: _limit.
-- Returns:   rows of the view transactions, with the age in milliseconds.
-- Errors:    none.
-- Tables:    the view transactions.
CREATE OR REPLACE FUNCTION pgcursus_internal.list_transactions(_limit bigint)
RETURNS TABLE (
  transactional_id text, producer_id text, producer_epoch bigint, state text, age_ms bigint,
  messages bigint, offsets bigint, holds_back bigint, touched text[])
LANGUAGE sql STABLE SECURITY DEFINER ROWS 10
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT x.transactional_id, x.producer_id, x.producer_epoch, x.state,
         floor(extract(epoch FROM x.age) * 1000)::bigint, x.messages, x.offsets, x.blocked_records,
         x.partitions
    FROM every_transaction x
   WHERE x.state IN ('open', 'prepare_commit', 'prepare_abort')
   ORDER BY x.begun_at
   LIMIT _limit
$$;

-- transaction_status: the state of a transactional id's current transaction.
--
-- Arguments: _transactional_id; _batch  as in decide_transaction().
-- Returns:   state ('aborted' if none has begun) and counts; more and the affected partitions while a timed-out
--            transaction is being aborted.
-- Errors:    PC001: producer_not_found {reason}.
-- Tables:    producers (read), and as decide_transaction().
CREATE OR REPLACE FUNCTION pgcursus_internal.transaction_status(_transactional_id text, _batch int)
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
  SELECT p.* INTO _producer_row
    FROM current_producer(_transactional_id) p;
  _transaction := transaction_of_epoch(_transactional_id, _producer_row.producer_id,
                                       _producer_row.producer_epoch);
  _result := end_overdue(_transaction, _batch);
  IF _result.state IS NOT NULL THEN
    RETURN _result;
  END IF;
  IF _transaction.state = 'open' THEN
    SELECT (SELECT coalesce(sum(r.request_count), 0) FROM transaction_requests r
             WHERE r.transaction_id = _transaction.transaction_id),
           (SELECT count(*) FROM transaction_partitions p
             WHERE p.transaction_id = _transaction.transaction_id),
           (SELECT count(*) FROM transaction_offsets o
             WHERE o.transaction_id = _transaction.transaction_id)
      INTO _result.messages, _result.participants, _result.offsets;
  ELSE
    _result.messages := coalesce(_transaction.message_count, 0);
    _result.participants := coalesce(_transaction.participant_count, 0);
    _result.offsets := coalesce(_transaction.offset_count, 0);
  END IF;
  _result.more := false;
  _result.state := coalesce(_transaction.state, 'aborted');
  RETURN _result;
END
$$;

-- transactional_id_of: the transactional id of a transaction.
--
-- Arguments: _transaction_id.
-- Returns:   its transactional id; NULL when it is not known.
-- Errors:    none.
-- Tables:    transaction_states (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.transactional_id_of(_transaction_id bigint)
RETURNS text
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT t.transactional_id FROM transaction_states t WHERE t.transaction_id = _transaction_id
$$;

-- unexpired_producers (private): the rows of producers whose transactional ids have not expired.
--
-- Arguments: none.
-- Errors:    none.
-- Tables:    producers (read).
--
-- Expired rows are never deleted, and can be most of the table. The condition on the time selects the index
-- producers_changed_at, which leaves them out. No SET clause, so that PostgreSQL inlines the query.
CREATE OR REPLACE FUNCTION pgcursus_internal.unexpired_producers()
RETURNS SETOF pgcursus_internal.producers
LANGUAGE sql STABLE
AS $$
  SELECT p.* FROM pgcursus_internal.producers p WHERE NOT p.expired AND p.changed_at > '-infinity'
$$;
