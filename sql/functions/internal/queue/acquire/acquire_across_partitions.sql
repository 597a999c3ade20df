-- acquire_across_partitions: leases records from several partitions to a worker.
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
-- The caller holds lock_queue(), which also keeps the topics' logs from being replaced. Partitions with
-- redeliveries come first, and otherwise the order is random, to reduce contention. The first call sets the queue's
-- position in all of them, even if it needs no more records: a worker with another _from_end could otherwise skip the
-- backlog of the remaining ones.
CREATE OR REPLACE FUNCTION pgcursus_internal.acquire_across_partitions(
  _group_id bigint, _log_ids bigint[], _partitions int[], _holder text, _max_count bigint, _max_bytes bigint,
  _lease_ms bigint, _from_end boolean, _timeout_ms int, _policy pgcursus_internal.queue_settings, _taken bigint DEFAULT 0)
RETURNS TABLE (log_id bigint, partition int, offsets int8multirange, delivery_count int, is_redriven boolean, wait_ms bigint)
LANGUAGE plpgsql VOLATILE
AS $$
#variable_conflict use_column
DECLARE
  _now             timestamptz := clock_timestamp();
  _until           timestamptz := _now + _lease_ms * interval '1 millisecond';
  _partition_state record;
  _busy            int;  -- array index of a partition that another worker has locked
  _is_locked       boolean := false;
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
  IF _policy.is_paused THEN
    _max_count := 0;
  END IF;
  FOR _partition_state IN
    SELECT p.ordinal::int AS ordinal, p.log_id, p.partition, w.is_new, w.next_at,
           w.has_redeliveries OR w.has_expiries OR w.has_new_jobs AS has_records
      FROM unnest(_log_ids, _partitions) WITH ORDINALITY AS p (log_id, partition, ordinal)
      JOIN topic_definitions t ON t.log_id = p.log_id AND p.partition BETWEEN 0 AND t.partition_count - 1
     CROSS JOIN LATERAL queue_work(_group_id, p.log_id, p.partition, _now) w
     ORDER BY w.has_redeliveries OR w.has_expiries DESC, random()
  LOOP
    CONTINUE WHEN (_max_count <= 0 OR _max_bytes <= 0) AND NOT _partition_state.is_new;
    _next := least(_next, _partition_state.next_at);
    CONTINUE WHEN NOT _partition_state.has_records;
    IF _policy.max_leased IS NOT NULL OR _policy.is_ordered THEN  -- an acknowledgement may help, and sends no notification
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
    CONTINUE WHEN _taken > 0 OR _partition_state.is_new;
    IF NOT pg_try_advisory_xact_lock(cancellation_lock_key(_group_id, _partition_state.log_id, _partition_state.partition)) THEN
      _next := least(_next, _now + interval '100 ms');  -- the end of a cancellation sends no notification
    END IF;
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
  IF _taken = 1 AND _attempt >= _policy.max_attempts AND NOT _policy.is_concurrent THEN
    UPDATE queue_deliveries d SET is_isolated = true
     WHERE d.log_id = acquire_across_partitions.log_id AND d.partition = acquire_across_partitions.partition
       AND d.group_id = _group_id AND d.first_offset = lower(_last);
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
