-- Appending many batches with one statement.
--
-- Problem
--   A broker's append batch often has small rows for many partitions and producers. A call of append() for each row
--   would spend most of its time on starting the same statements again.
--
-- Design
--   append_many() locks the partitions, reads all their ends and producer sequences with one query, assigns the offsets
--   in a loop, and inserts the rows with one statement. It handles only the requests that simply continue their
--   partition. append_requested() passes every other request to append() (log/append.sql), which alone rejects,
--   deduplicates and delays records.
--
-- Invariants
--   * The results and the stored records are those of calling append() for each request in turn.
--     tests/sql/log/append_many.py compares the two.
--   * Once a request is left to append(), so are all later requests for its partition. No record can therefore overtake
--     another.
--   * The caller orders the requests by log and partition. append_many() relies on that for the lock order, and to find
--     the first request of each partition.

-- append_many: appends batches of any producers and partitions, with the same effect as append() for each in turn.
--
-- Arguments: _requests  ordered by log and partition.
-- Returns:   the result of append() for each request.
-- Errors:    as append().
-- Tables:    as append().
--
-- One query and one INSERT serve the batches that merely continue their partition, at a fifth of the cost of append().
-- It gets every batch that must be rejected, deduplicated or delayed, and the later ones of the same partition.
-- tests/sql/log/append_many.py compares the two.
CREATE OR REPLACE FUNCTION pgcursus_internal.append_many(_requests pgcursus_internal.append_request[])
RETURNS pgcursus_internal.append_result[]
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _results        pgcursus_internal.append_result[] := array_fill(NULL::append_result, ARRAY[cardinality(_requests)]);
  _request        pgcursus_internal.append_request;
  _log_id         bigint;
  _partition      int;
  _n              int := 0;
  _now            pg_catalog.timestamptz;
  _log_epoch      int;
  _in_sync        int;
  _row            pg_catalog.record;
  _left_count     int := cardinality(_requests);
  -- These have one element per request.
  _are_locked     boolean[];
  _are_first      boolean[];  -- of their partition
  _base_offsets   bigint[];   -- NULL: left to append()
  _max_timestamps bigint[];
  _peaks          bigint[];
  _positions      bigint[];
  -- The current partition, and the producers that have appended to it in this call.
  _target         pg_catalog.record;
  _is_plain       boolean;
  _is_above       boolean;
  _end_offset     bigint;
  _peak           bigint;
  _producers      pg_catalog.text[];
  _epochs         bigint[];
  _sequences      bigint[];
  _producer       int;
  _known          pg_catalog.record;
BEGIN
  IF _left_count = 1 THEN
    RETURN ARRAY[append_requested(_requests[1])];
  END IF;
  FOREACH _request IN ARRAY _requests LOOP
    _n := _n + 1;
    _are_first[_n] := (_request.log_id = _log_id AND _request.partition = _partition) IS NOT TRUE;
    _log_id := _request.log_id;
    _partition := _request.partition;
    _are_locked[_n] := CASE WHEN _are_first[_n] THEN lock_partition(_log_id, _partition) ELSE _are_locked[_n - 1] END;
  END LOOP;
  _now := clock_timestamp();
  _log_epoch := nullif(current_setting('pgcursus.log_epoch', true), '')::int;

  FOR _row IN
    SELECT r.ordinality::int AS n, r.log_id, r.partition, r.revision, r.record_count, r.byte_count, r.idempotent, r.require_isr,
           r.min_insync, r.producer_id, r.producer_epoch, r.first_sequence, r.last_sequence, r.packed IS NOT NULL AS is_packed,
           r.is_kafka_batch AND NOT r.follows_failure AS may_start_anywhere,
           coalesce(r.max_timestamp, max_timestamp_of(r.timestamps, _now)) AS max_timestamp,
           r.deliver_times IS NULL AND (r.packed IS NOT NULL OR cardinality(r.payloads) = r.record_count) AND r.record_count > 0
             AND NOT (r.idempotent AND (r.sequences IS NOT NULL OR r.last_sequence - r.first_sequence <> r.record_count - 1))
             AS is_plain,
           p.*, b.producer_epoch AS newest_epoch, b.last_sequence AS newest_sequence
      FROM unnest(_requests) WITH ORDINALITY r
      LEFT JOIN LATERAL (
        SELECT t.revision AS topic_revision, t.is_packed AS accepts_packed, t.min_in_sync_replicas,
               l.end_offset, l.peak_timestamp, l.appended_at, l.earliest_offset, l.first_epoch,
               l.log_start_offset, l.end_position, l.has_delayed_epoch
          FROM topic_definitions t, partition_tail(r.log_id, r.partition) l
         WHERE _are_first[r.ordinality::int] AND t.log_id = r.log_id AND append_rejection(t) IS NULL
        OFFSET 0) p ON true
      LEFT JOIN LATERAL (
        SELECT s.* FROM newest_sequence(r.log_id, r.partition, r.producer_id) s WHERE r.idempotent OFFSET 0) b ON true
     WHERE (SELECT coalesce(pg_sequence_last_value('storage_over_limit'), 0) = 0)  -- read once, so that all rows agree
       AND current_setting('pgcursus.standby_is_missing', true) IS DISTINCT FROM 'on'
     ORDER BY r.ordinality
  LOOP
    _n := _row.n;
    IF _are_first[_n] THEN
      _target := _row;
      _is_plain := _are_locked[_n];
      _end_offset := _row.end_offset;
      _peak := _row.peak_timestamp;
      _producers := ARRAY[]::text[];
    END IF;
    _is_plain := _is_plain AND _row.is_plain AND _row.revision = _target.topic_revision
                 AND (_target.accepts_packed OR NOT _row.is_packed);
    IF _is_plain AND _row.require_isr AND coalesce(_target.min_in_sync_replicas, _row.min_insync) > 1 THEN
      _in_sync := coalesce(_in_sync, durable_copies());
      _is_plain := _in_sync >= coalesce(_target.min_in_sync_replicas, _row.min_insync);
    END IF;
    IF _is_plain AND _row.idempotent THEN
      _producer := array_position(_producers, _row.producer_id);
      IF _producer IS NOT NULL THEN
        _is_plain := _epochs[_producer] = _row.producer_epoch AND _sequences[_producer] = _row.first_sequence - 1;
      ELSE
        IF (_row.newest_epoch = _row.producer_epoch AND _row.newest_sequence = _row.first_sequence - 1
            AND NOT _target.has_delayed_epoch) IS NOT TRUE THEN
          _known := last_producer_sequence(_row.log_id, _row.partition, _row.producer_id, _row.newest_epoch, _row.newest_sequence);
          _is_plain := _row.first_sequence - 1 = preceding_sequence(
            _known.producer_epoch, _known.last_sequence, _row.producer_epoch, _row.first_sequence, _row.may_start_anywhere);
        END IF;
        _producers := array_append(_producers, _row.producer_id);
        _producer := cardinality(_producers);
        _epochs[_producer] := _row.producer_epoch;
      END IF;
      _sequences[_producer] := _row.last_sequence;
    END IF;
    CONTINUE WHEN _is_plain IS NOT TRUE;

    IF _are_first[_n] THEN
      _is_above := prepare_append(_row.log_id, _row.partition, _end_offset, _row.earliest_offset, _row.appended_at);
    END IF;
    _base_offsets[_n] := _end_offset;
    _positions[_n] := coalesce(_row.end_position, _positions[_n - 1]) + _row.byte_count;
    _max_timestamps[_n] := _row.max_timestamp;
    _peaks[_n] := greatest(_peak, _row.max_timestamp);
    _end_offset := _end_offset + _row.record_count;
    _peak := next_peak(_base_offsets[_n], _end_offset - 1, _peaks[_n]);
    _results[_n] := append_result_of('appended', _base_offset => _base_offsets[_n], _last_offset => _end_offset - 1,
                                     _appended_count => _row.record_count, _appended_at => _now,
                                     _earliest_offset => _target.log_start_offset,
                                     _log_epoch => greatest(_log_epoch, _target.first_epoch), _is_above_watermark => _is_above);
    _left_count := _left_count - 1;
  END LOOP;

  INSERT INTO newest_batches (
    log_id, base_offset, last_offset, appended_at, partition, record_count, byte_count, kind,
    idempotent, producer_epoch, first_sequence, last_sequence, producer_id, payloads, keys,
    timestamps, sequences, producer_ids, producer_epochs, event_types, schema_versions,
    aggregate_versions, metadata, event_ids, payload_digests, transaction_id, headers,
    max_timestamp, peak_timestamp, compression, packed, packed_timestamp, timestamp_starts, end_position)
  SELECT r.log_id, _base_offsets[r.ordinality::int], _base_offsets[r.ordinality::int] + r.record_count - 1, _now, r.partition,
         r.record_count, r.byte_count, batch_kind('data'), r.idempotent, r.producer_epoch, r.first_sequence, r.last_sequence,
         r.producer_id, r.payloads, r.keys, r.timestamps, r.sequences, r.producer_ids, r.producer_epochs, r.event_types,
         r.schema_versions, r.aggregate_versions, r.metadata, r.event_ids, r.payload_digests, r.transaction_id, r.headers,
         _max_timestamps[r.ordinality::int], _peaks[r.ordinality::int], r.compression::smallint, r.packed, r.packed_timestamp,
         r.timestamp_starts, _positions[r.ordinality::int]
    FROM unnest(_requests) WITH ORDINALITY r
   WHERE _base_offsets[r.ordinality::int] IS NOT NULL;

  IF _left_count > 0 THEN
    FOR _i IN 1 .. cardinality(_requests) LOOP
      CONTINUE WHEN _base_offsets[_i] IS NOT NULL;
      _results[_i] := CASE WHEN NOT _are_locked[_i] THEN not_appended('partition_locked') ELSE append_requested(_requests[_i]) END;
    END LOOP;
  END IF;
  RETURN _results;
END
$$;

-- append_requested (private): calls append() with the arguments in a request.
CREATE OR REPLACE FUNCTION pgcursus_internal.append_requested(_r pgcursus_internal.append_request)
RETURNS pgcursus_internal.append_result
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN append(
    _r.log_id, _r.revision, _r.partition, _r.record_count, _r.byte_count, _idempotent => _r.idempotent,
    _require_isr => _r.require_isr, _min_insync => _r.min_insync, _strict => _r.is_strict, _producer_id => _r.producer_id,
    _producer_epoch => _r.producer_epoch, _first_sequence => _r.first_sequence, _last_sequence => _r.last_sequence,
    _payloads => _r.payloads, _keys => _r.keys, _timestamps => _r.timestamps, _sequences => _r.sequences,
    _producer_ids => _r.producer_ids, _producer_epochs => _r.producer_epochs, _event_types => _r.event_types,
    _schema_versions => _r.schema_versions, _aggregate_versions => _r.aggregate_versions, _metadata => _r.metadata,
    _event_ids => _r.event_ids, _payload_digests => _r.payload_digests, _transaction_id => _r.transaction_id,
    _headers => _r.headers, _is_kafka_batch => _r.is_kafka_batch, _max_timestamp => _r.max_timestamp,
    _deliver_times => _r.deliver_times, _compression => _r.compression, _packed => _r.packed,
    _packed_timestamp => _r.packed_timestamp, _timestamp_starts => _r.timestamp_starts, _follows_failure => _r.follows_failure);
END
$$;
