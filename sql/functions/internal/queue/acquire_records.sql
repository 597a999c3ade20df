-- acquire_records: leases records of one partition to a worker: released and expired records first, then new ones.
--
-- Arguments: _holder    the worker;
--            _max_count, _max_bytes  as in visible_offsets();
--            _until     the end of the lease;
--            _from_end  on the queue's first use of the partition, start at the log end instead of the log start, unless
--              the policy says otherwise;
--            _policy    from queue_policy(); _taken  the number of records that the delivery has from other partitions.
-- Returns:   one row per set of offsets, with its delivery count, including this delivery, and approximate size;
--            is_redriven  the records are in redriven_records; room  how many more the delivery may contain.
-- Errors:    as dead_letter_records().
-- Tables:    queue_positions, queue_deliveries (written), partition_states, record_batches, transaction_states (read).
--
-- The caller holds lock_queue() and lock_queue_partition().
CREATE OR REPLACE FUNCTION pgcursus_internal.acquire_records(
  _group_id bigint, _log_id bigint, _partition int, _holder text, _max_count bigint, _max_bytes bigint, _until timestamptz,
  _from_end boolean, _policy pgcursus_internal.queue_settings, _taken bigint)
RETURNS TABLE (offsets int8multirange, delivery_count int, is_redriven boolean, byte_count bigint, room bigint)
LANGUAGE plpgsql VOLATILE
AS $$
#variable_conflict use_column
DECLARE
  _now      timestamptz := clock_timestamp();
  _old      queue_positions;
  _new      queue_positions;
  _earliest bigint;
  _end      bigint;
  _seen     record;
  _count    bigint;
  _withheld bigint := 0::bigint;  -- the part of _max_count that exceeds the limit on leased records
BEGIN
  SELECT q.* INTO _old FROM queue_position(_group_id, _log_id, _partition) q;
  SELECT t.earliest_offset, CASE WHEN _policy.reads_uncommitted THEN t.high_watermark ELSE t.committed_limit END
    INTO _earliest, _end
    FROM partition_tail(_log_id, _partition) t;
  IF NOT FOUND THEN
    RETURN;  -- the topic was deleted or truncated
  END IF;
  _new := _old;
  IF _old.version IS NULL THEN
    _new := ROW(_log_id, _partition, _group_id, 0, _earliest, 'infinity', _now)::queue_positions;
    IF _policy.from_age IS NOT NULL THEN
      _new.next_offset := least(_end, offset_at_timestamp(
        _log_id, _partition, (extract(epoch FROM _now) - extract(epoch FROM _policy.from_age)) * 1000));
    ELSIF coalesce(_policy.from_end, _from_end) THEN
      _new.next_offset := _end;
    END IF;
  ELSIF _old.next_expiry <= _now THEN
    UPDATE queue_deliveries d SET leased_until = NULL
     WHERE d.ctid = ANY (ARRAY(SELECT o.ctid
                                 FROM queue_deliveries o
                                WHERE o.log_id = _log_id AND o.partition = _partition AND o.group_id = _group_id
                                  AND isfinite(o.leased_until) AND o.leased_until <= _now
                                ORDER BY o.leased_until
                                  FOR UPDATE SKIP LOCKED));
    -- Recheck skipped rows in a second: the transaction that is acknowledging them may roll back.
    _new.next_expiry := least(
      (SELECT _now + interval '1 second' FROM first_lease_end(_group_id, _log_id, _partition, '-infinity') e WHERE e.at <= _now),
      (SELECT e.at FROM first_lease_end(_group_id, _log_id, _partition, _now) e), 'infinity');
  END IF;

  IF _policy.max_leased IS NOT NULL THEN
    SELECT least(_max_count, greatest(_max_count - _policy.max_leased + coalesce(sum(count_offsets(d.offsets)), 0), 0))::bigint
      INTO _withheld
      FROM queue_deliveries d
     WHERE d.log_id = _log_id AND d.partition = _partition AND d.group_id = _group_id AND d.leased_until IS NOT NULL;
    _max_count := _max_count - _withheld;
  END IF;

  FOR offsets, delivery_count, is_redriven, byte_count, room IN
    SELECT a.*
      FROM reacquire_records(_group_id, _log_id, _partition, _holder, _max_count, _max_bytes, _until, _policy.max_attempts,
                             _taken) a
     WHERE EXISTS (SELECT FROM queue_deliveries d  -- usually saves the call
                    WHERE d.log_id = _log_id AND d.partition = _partition AND d.group_id = _group_id
                      AND d.leased_until IS NULL AND d.available_at <= _now)
  LOOP
    _max_count := room;
    IF redelivery_limit(delivery_count - 1, 1, _policy.max_attempts) IS NOT NULL THEN
      _withheld := 0;  -- the whole delivery is limited
    END IF;
    room := room + _withheld;
    _max_bytes := _max_bytes - byte_count;
    _new.next_expiry := least(_new.next_expiry, _until);
    RETURN NEXT;
  END LOOP;

  IF _max_count > 0 AND _max_bytes > 0 AND _new.next_offset < _end THEN
    IF _new.next_offset < _earliest THEN  -- DeleteRecords is how an administrator purges a queue
      RAISE WARNING 'queue "%" skips offsets % to %, which were deleted from partition % of topic "%"',
        (SELECT g.name FROM group_definitions g WHERE g.group_id = _group_id), _new.next_offset, _earliest - 1, _partition,
        topic_of_log(_log_id);
    END IF;
    SELECT v.* INTO _seen
      FROM visible_offsets(_log_id, _partition, greatest(_new.next_offset, _earliest), _end, _max_count, _max_bytes,
                           _policy.reads_uncommitted) v;
    _new.next_offset := _seen.next_offset;
    IF NOT isempty(_seen.offsets) THEN
      _new.next_expiry := least(_new.next_expiry, _until);
      _count := count_offsets(_seen.offsets);
      INSERT INTO queue_deliveries (
        log_id, partition, group_id, first_offset, delivery_count, leased_until, holder, offsets, batch_size, is_uncommitted)
      VALUES (_log_id, _partition, _group_id, lower(_seen.offsets), 1, _until, _holder, _seen.offsets, _count,
              _policy.reads_uncommitted);
      offsets := _seen.offsets;
      delivery_count := 1;
      is_redriven := false;
      byte_count := _seen.byte_count;
      room := _max_count - _count + _withheld;
      RETURN NEXT;
    END IF;
  END IF;
  IF _new IS DISTINCT FROM _old THEN
    PERFORM store_queue_position(_new);
  END IF;
END
$$;
