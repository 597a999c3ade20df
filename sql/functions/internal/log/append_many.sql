-- Appending many batches with one statement.
--
-- Problem
--   A broker's append batch often has small rows for many partitions and producers. A call of append() for each row
--   would spend most of its time on starting the same statements again.
--
-- Design
--   The broker does the arithmetic that needs no stored state (log/append/append_runs.c). It groups a partition's
--   batches into a run, and places each relative to the start of the run. append_many() locks the partitions, finds the
--   start of every run with one query, and inserts all rows with one statement.
--
--   It stores only runs that simply continue their partition. The batches of any other run go to append()
--   (log/append.sql), which alone rejects, deduplicates and delays records. Both ask append_verdict() and
--   preceding_sequence(), so the reasons to reject a batch are not repeated here.
--
-- Invariants
--   * The results and the stored records are those of calling append() for each request in turn.
--     tests/sql/log/append_many.py compares the two.
--   * A run is inserted as a whole, or left to append() as a whole. No record can therefore overtake another.
--   * A run has no delayed records, and no batch in which only some records have a timestamp. The sequences of each
--     idempotent producer are consecutive within it.
--   * The caller orders the requests and the runs by log and partition, which is the lock order.

-- append_many: appends batches of any producers and partitions, with the same effect as append() for each in turn.
--
-- Arguments: _requests; _runs  those of all requests, or an empty array to call append() for each.
-- Returns:   the result of append() for each request.
-- Errors:    as append().
-- Tables:    as append().
--
-- The starts are not searched within the INSERT. The search for a partition's last row would pass the rows that the
-- statement has inserted, and take quadratic time.
CREATE OR REPLACE FUNCTION pgcursus_internal.append_many(
  _requests pgcursus_internal.append_request[], _runs pgcursus_internal.append_run[])
RETURNS SETOF pgcursus_internal.append_result
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _are_locked boolean[];                       -- for each run
  _starts     pgcursus_internal.run_start[];  -- likewise; NULL: left to append()
  _now        pg_catalog.timestamptz;
  _now_ms     bigint;
  _request    pgcursus_internal.append_request;
  _start      pgcursus_internal.run_start;
BEGIN
  IF cardinality(_runs) > 0 THEN
    _are_locked := ARRAY(SELECT lock_partition(r.log_id, r.partition) FROM unnest(_runs) r);
    _starts := ARRAY(
      SELECT (SELECT ROW(l.end_offset, l.end_position, l.peak_timestamp, l.log_start_offset, appended_epoch(l.first_epoch),
                         prepare_append(r.log_id, r.partition, l.end_offset, l.earliest_offset, l.appended_at))::run_start
                FROM topic_definitions t, partition_tail(r.log_id, r.partition) l
               WHERE _are_locked[r.ordinality::int] AND t.log_id = r.log_id
                 AND append_verdict(t, r.revision, r.partition, r.is_packed, r.require_isr, r.min_insync,
                                    _copies => (SELECT durable_copies())) = 'appended'
                 AND next_peak(l.end_offset, l.end_offset + r.last_delta - 1, 0) IS NOT NULL  -- its rows share a peak
                 AND NOT EXISTS (
                       SELECT
                         FROM (SELECT _requests[unnest(r.first_batches)]) AS f (batch)
                        WHERE CASE WHEN NOT l.has_delayed_epoch
                                    AND (SELECT s.producer_epoch = (f.batch).producer_epoch AND s.last_sequence = (f.batch).first_sequence - 1
                                           FROM newest_sequence(r.log_id, r.partition, (f.batch).producer_id) s) THEN false
                                   ELSE is_out_of_sequence(f.batch) END))
        FROM unnest(_runs) WITH ORDINALITY r);
    _now := clock_timestamp();
    _now_ms := max_timestamp_of(NULL, _now);

    INSERT INTO newest_batches (
      log_id, partition, base_offset, last_offset, end_position, appended_at, max_timestamp, peak_timestamp,
      record_count, byte_count, kind, idempotent, producer_epoch, first_sequence, last_sequence, producer_id, payloads, keys,
      timestamps, sequences, producer_ids, producer_epochs, event_types, schema_versions, aggregate_versions, metadata,
      event_ids, payload_digests, transaction_id, headers, compression, packed, packed_timestamp, timestamp_starts)
    SELECT r.log_id, r.partition, (_starts[r.run_number]).end_offset + r.offset_delta,
           (_starts[r.run_number]).end_offset + r.offset_delta + r.record_count - 1,
           (_starts[r.run_number]).end_position + r.run_bytes, _now, coalesce(r.max_timestamp, _now_ms),
           greatest((_starts[r.run_number]).peak_timestamp, r.run_timestamp, CASE WHEN r.run_has_append_time THEN _now_ms END),
           checked_record_count(r.record_count, r.payloads, r.packed), r.byte_count, batch_kind('data'), r.idempotent,
           r.producer_epoch, r.first_sequence, r.last_sequence, r.producer_id, r.payloads, r.keys, r.timestamps, r.sequences,
           r.producer_ids, r.producer_epochs, r.event_types, r.schema_versions, r.aggregate_versions, r.metadata, r.event_ids,
           r.payload_digests, r.transaction_id, r.headers, r.compression::smallint, r.packed, r.packed_timestamp,
           r.timestamp_starts
      FROM unnest(_requests) r
     WHERE (_starts[r.run_number]).end_offset IS NOT NULL;
  END IF;

  FOREACH _request IN ARRAY _requests LOOP
    _start := _starts[_request.run_number];
    IF _start.end_offset IS NOT NULL THEN
      RETURN NEXT append_result_of(
        'appended', _base_offset => _start.end_offset + _request.offset_delta,
        _last_offset => _start.end_offset + _request.offset_delta + _request.record_count - 1,
        _appended_count => _request.record_count, _appended_at => _now, _earliest_offset => _start.log_start_offset,
        _log_epoch => _start.log_epoch, _is_above_watermark => _start.is_above_watermark);
    ELSIF NOT _are_locked[_request.run_number] THEN  -- lock_partition() remembers only the last partition that it has skipped
      RETURN NEXT not_appended('partition_locked');
    ELSE
      RETURN NEXT append_requested(_request);
    END IF;
  END LOOP;
END
$$;

-- is_out_of_sequence (private): whether a batch does not continue the sequence of its producer, wherever that is stored.
--
-- Tables:    as last_producer_sequence().
CREATE OR REPLACE FUNCTION pgcursus_internal.is_out_of_sequence(_r pgcursus_internal.append_request)
RETURNS boolean
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _known CONSTANT record := last_producer_sequence(_r.log_id, _r.partition, _r.producer_id, NULL, NULL);
BEGIN
  RETURN _r.first_sequence - 1 IS DISTINCT FROM preceding_sequence(
    _known.producer_epoch, _known.last_sequence, _r.producer_epoch, _r.first_sequence, _r.is_kafka_batch AND NOT _r.follows_failure);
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
