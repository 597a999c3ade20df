-- decide_transaction: commits or aborts an open transaction, or continues completing a prepared one.
--
-- Arguments: _transaction  its row, open or prepared. The caller holds the transactional id's lock exclusively;
--            _commit  the outcome, which must match a prepared state;
--            _batch   the maximum number of markers per database transaction.
-- Returns:   more (call again), state, the counts, and the affected partitions.
-- Errors:    none of its own.
-- Tables:    transaction_states, transaction_partitions, record_batches, offset_commits (written),
--            transaction_requests, transaction_offsets, stream_reservations, topic_definitions,
--            partition_states (read), and as release_streams().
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
      PERFORM release_streams(_transaction.transaction_id, _commit);
    END IF;
  END IF;
  UPDATE transaction_states t
     SET state = _result.state, changed_at = clock_timestamp(),
         timed_out = t.timed_out OR _result.state = 'prepare_abort',
         message_count = CASE WHEN t.state <> 'open' THEN t.message_count
                              ELSE (SELECT count(*) FROM transaction_requests r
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
