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
