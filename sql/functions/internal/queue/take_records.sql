-- take_records: leases records from several partitions to a worker.
--
-- Arguments: _log_ids, _partitions  parallel arrays;
--            _timeout_ms  how long to wait for a locked partition if no other has records;
--            _lease_ms    the duration of the lease; the remaining arguments are as in acquire_records().
-- Returns:   the rows of acquire_records() with their partition. Without records, one row with only wait_ms: the time until a
--            lease or backoff ends or a lock may be free; NULL if only an append can make records available.
-- Errors:    as acquire_records().
-- Tables:    as acquire_records().
--
-- A caller whose commit does not wait for the standbys, although acknowledgements do, first calls check_standbys().
--
-- The caller holds lock_queue(), which also keeps the topics' logs from being replaced. Partitions are tried in random
-- order to reduce contention. The first call sets the queue's position in all of them, even if it needs no more records:
-- a worker with another _from_end could otherwise skip the backlog of the remaining ones.
CREATE OR REPLACE FUNCTION pgcursus_internal.take_records(
  _group_id bigint, _log_ids bigint[], _partitions int[], _holder text, _max_count bigint, _max_bytes bigint,
  _lease_ms bigint, _from_end boolean, _timeout_ms int, _policy pgcursus_internal.queue_settings)
RETURNS TABLE (log_id bigint, partition int, offsets int8multirange, delivery_count int, is_redriven boolean, wait_ms bigint)
LANGUAGE plpgsql VOLATILE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
AS $$
#variable_conflict use_column
DECLARE
  _now             timestamptz := clock_timestamp();
  _until           timestamptz := _now + _lease_ms * interval '1 millisecond';
  _partition_state record;
  _busy            int;  -- array index of a partition that another worker has locked
  _is_locked       boolean := false;
  _taken           bigint := 0::bigint;
  _bytes           bigint;
  _room            bigint;
  _last            int8multirange;  -- the offsets and delivery count of the last result row
  _attempt         int;
  _next            timestamptz := timestamptz 'infinity';
BEGIN
  -- No acknowledgement can succeed, so a delivery would only use up an attempt.
  IF current_setting('pgcursus.standby_is_missing', true) = 'on' THEN
    wait_ms := 200;
    RETURN NEXT;
    RETURN;
  END IF;

  _max_bytes := least(greatest(_max_bytes, 1), 1099511627776);  -- prevents overflow
  FOR _partition_state IN
    SELECT w.ordinal::int AS ordinal, w.log_id, w.partition, p.version IS NULL AS is_new,
           least(p.next_expiry, CASE WHEN r.available_at > _now THEN r.available_at END) AS next_expiry,
           p.version IS NULL OR p.next_expiry <= _now
             OR p.next_offset < (SELECT e.high_watermark FROM partition_tail(w.log_id, w.partition) e)
             OR (r.available_at <= _now) IS TRUE AS has_records
      FROM unnest(_log_ids, _partitions) WITH ORDINALITY AS w (log_id, partition, ordinal)
      JOIN topic_definitions t ON t.log_id = w.log_id AND w.partition BETWEEN 0 AND t.partition_count - 1
      LEFT JOIN LATERAL queue_position(_group_id, w.log_id, w.partition) p ON true
      LEFT JOIN LATERAL (SELECT d.available_at
                           FROM queue_deliveries d
                          WHERE d.log_id = w.log_id AND d.partition = w.partition AND d.group_id = _group_id
                            AND d.leased_until IS NULL
                          ORDER BY d.available_at
                          LIMIT 1) r ON true
     ORDER BY random()
  LOOP
    CONTINUE WHEN (_max_count <= 0 OR _max_bytes <= 0) AND NOT _partition_state.is_new;
    _next := least(_next, _partition_state.next_expiry);
    CONTINUE WHEN NOT _partition_state.has_records;
    IF _policy.max_leased IS NOT NULL THEN  -- an acknowledgement may make room, and sends no notification
      _next := least(_next, _now + interval '100 ms');
    END IF;
    IF NOT lock_queue_partition(_group_id, _partition_state.log_id, _partition_state.partition, 0) THEN
      _busy := _partition_state.ordinal;
      CONTINUE;
    END IF;
    FOR offsets, delivery_count, is_redriven, _bytes, _room IN
      SELECT h.* FROM acquire_records(_group_id, _partition_state.log_id, _partition_state.partition, _holder, _max_count,
                                      _max_bytes, _until, _from_end, _policy, _taken) h
    LOOP
      log_id := _partition_state.log_id;
      partition := _partition_state.partition;
      _taken := _taken + count_offsets(offsets);
      _max_count := _room;
      _max_bytes := _max_bytes - _bytes;
      _last := offsets;
      _attempt := delivery_count;
      RETURN NEXT;
    END LOOP;
  END LOOP;

  IF _taken = 0 AND _busy IS NOT NULL THEN
    _is_locked := lock_queue_partition(_group_id, _log_ids[_busy], _partitions[_busy], _timeout_ms);
  END IF;
  IF _is_locked THEN
    log_id := _log_ids[_busy];
    partition := _partitions[_busy];
    FOR offsets, delivery_count, is_redriven IN
      SELECT h.offsets, h.delivery_count, h.is_redriven
        FROM acquire_records(_group_id, log_id, partition, _holder, _max_count, _max_bytes, _until, _from_end,
                             _policy, 0) h
    LOOP
      _taken := _taken + count_offsets(offsets);
      _last := offsets;
      _attempt := delivery_count;
      RETURN NEXT;
    END LOOP;
  END IF;
  IF _taken = 1 AND _attempt >= _policy.max_attempts THEN
    UPDATE queue_deliveries d SET is_isolated = true
     WHERE d.log_id = take_records.log_id AND d.partition = take_records.partition AND d.group_id = _group_id
       AND d.first_offset = lower(_last);
  END IF;
  IF _taken > 0 THEN
    RETURN;
  END IF;
  log_id := NULL;
  partition := NULL;
  offsets := NULL;
  delivery_count := NULL;
  is_redriven := NULL;
  wait_ms := CASE WHEN _busy IS NOT NULL THEN 10::bigint
                  WHEN _next < 'infinity'
                  THEN greatest(ceil(extract(epoch FROM _next - clock_timestamp()) * 1000), 0)::bigint + 1
             END;
  RETURN NEXT;
END
$$;
