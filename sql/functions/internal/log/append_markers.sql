-- append_markers: appends a transaction's commit or abort markers to some of its partitions.
--
-- Arguments: _transaction; _log_ids, _partitions  the partitions, as parallel arrays in lock order;
--            _commit  true: commit markers; false: abort markers;
--            _resolved  whether these markers complete the transaction.
-- Returns:   the new end offset of each partition; 0 if its log has been removed.
-- Errors:    as prepare_append().
-- Tables:    topic_definitions, partition_states (read), record_batches (read, written),
--            transaction_partitions, stable_offset_floors (written), and as prepare_append().
--
-- Readers build the control record from the stored kind, transaction and producer epoch, which is also the coordinator
-- epoch.
CREATE OR REPLACE FUNCTION pgcursus_internal.append_markers(
  _transaction pgcursus_internal.transaction_states, _log_ids bigint[], _partitions int[], _commit boolean,
  _resolved boolean)
RETURNS bigint[]
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _payload     bytea := '__cursus_txn_control_marker__'::bytea;
  _producer_id text := format('txn-marker:%s:%s:%s', _transaction.transactional_id,
                              _transaction.producer_epoch,
                              CASE WHEN _commit THEN 'commit' ELSE 'abort' END);
  _end_offsets bigint[];
BEGIN
  FOR _i IN 1 .. cardinality(_log_ids) LOOP
    PERFORM pg_advisory_xact_lock(partition_lock_key(_log_ids[_i], _partitions[_i]));
    -- Raising the floor for one transaction in 16 is enough. The ID is hashed because clients may write to partitions
    -- round-robin.
    IF hashint8(_transaction.transaction_id) & 15 = 0 THEN
      PERFORM raise_stable_floor(_log_ids[_i], _partitions[_i]);
    END IF;
  END LOOP;
  -- One statement after all locks, so that it sees the commits of their previous holders.
  WITH ends AS MATERIALIZED (
    SELECT u.ordinal, u.log_id, u.partition,
           CASE WHEN t.log_id IS NULL THEN -1 ELSE l.end_offset END AS marker_offset,
           CASE WHEN t.log_id IS NOT NULL
                THEN prepare_append(u.log_id, u.partition, l.end_offset, l.earliest_offset, l.appended_at,
                                    _uses_reserve => true) END,
           l.peak_timestamp, l.end_position, clock_timestamp() AS appended_at
      FROM unnest(_log_ids, _partitions) WITH ORDINALITY AS u (log_id, partition, ordinal)
      LEFT JOIN LATERAL (SELECT d.log_id FROM topic_definitions d WHERE d.log_id = u.log_id LIMIT 1) t ON true
      LEFT JOIN LATERAL partition_tail(u.log_id, u.partition) l ON true),
  markers AS (
    INSERT INTO newest_batches (
      log_id, base_offset, last_offset, appended_at, partition, record_count, byte_count, kind,
      idempotent, producer_epoch, first_sequence, last_sequence, transaction_id, producer_id, payloads,
      headers, max_timestamp, peak_timestamp, end_position)
    SELECT e.log_id, e.marker_offset, e.marker_offset, e.appended_at, e.partition, 1,
           octet_length(_payload), CASE WHEN _commit THEN batch_kind('commit_marker') ELSE batch_kind('abort_marker') END, false,
           _transaction.producer_epoch, 1, 1, _transaction.transaction_id, _producer_id,
           ARRAY[_payload], NULL, m.max_timestamp, greatest(e.peak_timestamp, m.max_timestamp),
           e.end_position + octet_length(_payload)
      FROM ends e
     CROSS JOIN LATERAL max_timestamp_of(NULL, e.appended_at) AS m (max_timestamp)
     WHERE e.marker_offset >= 0),
  marked AS (
    UPDATE transaction_partitions p
       SET marker_offset = e.marker_offset, resolved = _resolved,
           outcome = CASE WHEN _resolved THEN CASE WHEN _commit THEN 'committed' ELSE 'aborted' END END
      FROM ends e
     WHERE p.transaction_id = _transaction.transaction_id AND p.log_id = e.log_id
       AND p.partition = e.partition)
  SELECT array_agg(e.marker_offset + 1 ORDER BY e.ordinal) INTO _end_offsets FROM ends e;
  RETURN _end_offsets;
END
$$;
