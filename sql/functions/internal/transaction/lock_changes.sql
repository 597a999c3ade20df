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
