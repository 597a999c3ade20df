-- lock_srwv_transaction_partitions: locks the partitions of an SRWV cross-topic transaction, in lock order.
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
