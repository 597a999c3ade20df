-- claim_partition: locks a partition for one worker of a consumer group until the transaction ends.
--
-- Arguments: _group_id  the group's ID, which changes when the name is registered again; _log_id, _partition.
-- Returns:   from_offset  the group's committed offset, which may be below the log start offset; end_offset  the last
--            stable offset. Both are NULL, and no lock is held, if another worker has the partition, the group has no
--            offset, or there is nothing to read.
-- Errors:    none.
-- Tables:    offset_commits, partition_states, record_batches, transaction_partitions (read).
--
-- The offsets are read under the lock, because another worker may have just committed.
CREATE OR REPLACE FUNCTION pgcursus_internal.claim_partition(
  _group_id bigint, _log_id bigint, _partition int, OUT from_offset bigint, OUT end_offset bigint)
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
BEGIN
  IF NOT pg_try_advisory_xact_lock(consumer_lock_key(_group_id, _log_id, _partition)) THEN
    RETURN;
  END IF;
  SELECT (SELECT o.next_offset
            FROM offset_commits o
           WHERE o.group_id = _group_id AND o.log_id = _log_id AND o.partition = _partition
           ORDER BY o.next_offset DESC
           LIMIT 1), p.committed_limit INTO from_offset, end_offset
    FROM partition_tail(_log_id, _partition) p;
  SELECT least(end_offset, min(x.first_offset)) INTO end_offset
    FROM transaction_partitions x
   WHERE x.log_id = _log_id AND x.partition = _partition AND NOT x.resolved AND x.first_offset >= from_offset;
  IF from_offset < end_offset THEN
    RETURN;
  END IF;
  -- Rolling back the subtransaction is the only way to release a transaction-level lock early.
  RAISE EXCEPTION USING ERRCODE = 'no_data_found';
EXCEPTION WHEN no_data_found THEN
  from_offset := NULL;
  end_offset := NULL;
END
$$;
