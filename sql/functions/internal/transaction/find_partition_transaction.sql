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
  SELECT t.transactional_id, t.transaction_id, t.producer_epoch % 32768
    FROM transaction_partitions x
    JOIN transaction_states t USING (transaction_id)
   WHERE x.log_id = _log_id AND x.partition = _partition AND NOT x.resolved
     AND producer_number(t.producer_id, t.producer_epoch) = _producer
$$;
