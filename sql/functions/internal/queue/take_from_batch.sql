-- take_from_batch: the fast path of take(), for new records that are adjacent in one row of the newest storage table.
--
-- Arguments: _group_id, _group  the queue; _topic, _log_id, _partition  the partition to try;
--            _lease_ms  NULL: the queue's lease; the others as in take_records().
-- Returns:   exactly _count records, as take() does; no rows if take_records() must decide; one row of NULLs if the wait
--            for the partition's lock has timed out.
-- Tables:    queue_positions, queue_deliveries (written), topic_definitions, group_configs, and as partition_tail() (read).
--
-- The caller holds lock_queue(). The effect must be that of take_records(), which starts several times as many plan
-- nodes. Leave every special case to it: redeliveries, transactions, gaps, limits, and a queue's first use.
CREATE OR REPLACE FUNCTION pgcursus_internal.take_from_batch(
  _group_id bigint, _group text, _topic text, _log_id bigint, _partition int, _holder text, _count int, _max_bytes bigint,
  _lease_ms bigint, _timeout_ms int)
RETURNS SETOF pgcursus.queued_record
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _now   CONSTANT timestamptz := clock_timestamp();
  _base  bigint;  -- the row's records from _base to before _end may be delivered
  _end   bigint;
  _until timestamptz;
  _first bigint;
  _low   int;     -- the leased records' subscripts in the row
  _high  int;
  _slice record;
BEGIN
  -- This precedes the lock, so that polling an empty queue does not block other workers.
  SELECT b.base_offset, least(b.last_offset + 1, t.committed_limit),
         _now + coalesce(_lease_ms, p.lease_ms) * interval '1 millisecond'
    INTO _base, _end, _until
    FROM queue_policy(_group) p, partition_tail(_log_id, _partition) t, queue_position(_group_id, _log_id, _partition) q,
         LATERAL (SELECT n.*
                    FROM newest_batches n
                   WHERE n.log_id = _log_id AND n.partition = _partition AND n.base_offset <= q.next_offset
                   ORDER BY n.base_offset DESC
                   LIMIT 1) b
   WHERE p.max_leased IS NULL AND p.max_attempts > 1 AND q.next_expiry > _now
     AND b.kind = 0 AND b.transaction_id IS NULL AND b.record_count > b.last_offset - b.base_offset
     AND b.base_offset >= t.earliest_offset AND q.next_offset + _count <= least(b.last_offset + 1, t.committed_limit)
     AND _count::bigint * b.byte_count <= least(_max_bytes, b.byte_count) * b.record_count
     AND EXISTS (SELECT FROM topic_definitions d WHERE d.log_id = _log_id)
     AND NOT EXISTS (SELECT
                       FROM queue_deliveries d
                      WHERE d.log_id = _log_id AND d.partition = _partition AND d.group_id = _group_id
                        AND d.leased_until IS NULL AND d.available_at <= _now);
  IF NOT FOUND THEN
    RETURN;
  ELSIF NOT pg_try_advisory_xact_lock(consumer_lock_key(_group_id, _log_id, _partition)) THEN
    IF NOT await_queue_lock(_group_id, _log_id, _partition, _timeout_ms) THEN
      RETURN QUERY SELECT (NULL::queued_record).* WHERE _timeout_ms > 0;
      RETURN;
    END IF;
  END IF;

  -- Other workers may have moved the position meanwhile.
  UPDATE queue_positions q
     SET version = q.version + 1, next_offset = q.next_offset + _count, next_expiry = least(q.next_expiry, _until),
         moved_at = DEFAULT
   WHERE q.log_id = _log_id AND q.partition = _partition AND q.group_id = _group_id
     AND q.version = (SELECT c.version FROM queue_position(_group_id, _log_id, _partition) c)
     AND q.next_offset BETWEEN _base AND _end - _count
  RETURNING q.next_offset - _count INTO _first;
  IF NOT FOUND THEN
    RETURN;
  END IF;
  INSERT INTO queue_deliveries (
    log_id, partition, group_id, first_offset, delivery_count, leased_until, holder, offsets, batch_size)
  VALUES (_log_id, _partition, _group_id, _first, 1, _until, _holder, int8multirange(int8range(_first, _first + _count)),
          _count);

  _low := (_first - _base + 1)::int;
  _high := _low + _count - 1;
  SELECT b.keys[_low:_high], b.payloads[_low:_high], b.timestamps[_low:_high], b.event_types[_low:_high],
         b.metadata[_low:_high], b.headers[_low:_high], b.schema_versions[_low:_high], b.aggregate_versions[_low:_high],
         b.appended_at
    INTO _slice
    FROM newest_batches b
   WHERE b.log_id = _log_id AND b.partition = _partition AND b.base_offset = _base
     AND b.record_count > b.last_offset - b.base_offset;
  IF NOT FOUND THEN
    RETURN;  -- removed or compacted meanwhile; reacquire_records() handles the jobs when the lease expires
  END IF;
  FOR n IN 1 .. _count LOOP
    RETURN NEXT ROW(
      _topic, _partition, _first + n - 1, _slice.keys[n], _slice.payloads[n],
      coalesce(record_timestamp(_slice.timestamps[n]), _slice.appended_at), _slice.event_types[n], _slice.metadata[n],
      CASE WHEN _slice.headers[n] IS NOT NULL
           THEN other_headers(_slice.headers[n], _slice.event_types[n], _slice.schema_versions[n],
                              _slice.aggregate_versions[n], _slice.metadata[n]) END,
      1, format_receipt(_group_id, _log_id, _partition, _first + n - 1, _holder))::queued_record;
  END LOOP;
END
$$;
