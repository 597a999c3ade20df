-- acquire_records: leases records of one partition to a worker: returned ones first, then prefetched and new ones.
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
-- Tables:    queue_positions, queue_deliveries (written), and as partition_tail() and claim_next_jobs().
--
-- The caller holds lock_queue() and lock_queue_partition().
CREATE OR REPLACE FUNCTION pgcursus_internal.acquire_records(
  _group_id bigint, _log_id bigint, _partition int, _holder text, _max_count bigint, _max_bytes bigint, _until timestamptz,
  _from_end boolean, _policy pgcursus_internal.queue_settings, _taken bigint)
RETURNS TABLE (offsets int8multirange, delivery_count int, is_redriven boolean, byte_count bigint, room bigint)
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
#variable_conflict use_column
DECLARE
  _max_prefetched CONSTANT int := 10000;  -- so many blocked jobs hold back the partition of an ordered queue
  _now            CONSTANT timestamptz := clock_timestamp();
  _old            queue_positions;
  _new            queue_positions;
  _log_start      bigint;
  _earliest       bigint;
  _end            bigint;
  _seen           record;
  _has_prefetched boolean := true;      -- some of them may be available
  _withheld       bigint := 0::bigint;  -- the part of _max_count that exceeds the limit on leased records
BEGIN
  SELECT q.* INTO _old FROM queue_position(_group_id, _log_id, _partition) q;
  SELECT t.log_start_offset, t.earliest_offset, CASE WHEN _policy.reads_uncommitted THEN t.high_watermark ELSE t.committed_limit END
    INTO _log_start, _earliest, _end
    FROM partition_tail(_log_id, _partition) t;
  IF NOT FOUND THEN
    RETURN;  -- the topic was deleted or truncated
  END IF;
  _new := _old;
  IF _old.version IS NULL THEN
    _new := first_queue_position(_group_id, _log_id, _partition, CASE
      WHEN _policy.from_age IS NOT NULL THEN least(_end, offset_at_timestamp(
        _log_id, _partition, (extract(epoch FROM _now) - extract(epoch FROM _policy.from_age)) * 1000))
      WHEN coalesce(_policy.from_end, _from_end) THEN _end
      ELSE _earliest END);
    IF _log_start < _earliest AND _new.next_offset <= _earliest AND NOT coalesce(_policy.from_end, _from_end) THEN
      RAISE WARNING 'queue "%" skips offsets % to % of partition % of topic "%", which are only in remote storage',
        (SELECT g.name FROM group_definitions g WHERE g.group_id = _group_id), _log_start, _earliest - 1, _partition,
        topic_of_log(_log_id)
        USING HINT = 'Jobs are kept in PostgreSQL for the queues in the topic config "pgcursus.declared.queues".';
    END IF;
  ELSIF _old.next_expiry <= _now THEN
    _new.next_expiry := expire_leases(_old);
  END IF;
  IF NOT _policy.is_ordered THEN
    _new.keyed_from := NULL;
  ELSIF (CASE WHEN _new.keyed_from IS NULL THEN add_order_keys(_group_id, _log_id, _partition) ELSE true END) THEN
    _new.keyed_from := least(_new.next_offset, (
      SELECT d.first_offset
        FROM queue_deliveries d
       WHERE d.log_id = _log_id AND d.partition = _partition AND d.group_id = _group_id
         AND d.first_offset >= coalesce(_new.keyed_from, 0)
       ORDER BY d.first_offset
       LIMIT 1));
    -- Changes that commit later belong to rows that still existed just now.
    _new := mark_blocked_jobs(_new, coalesce(_old.keyed_from, 0));
  ELSE
    _max_count := 0;
  END IF;

  IF _policy.max_leased IS NOT NULL THEN
    SELECT least(_max_count, greatest(_max_count - _policy.max_leased + coalesce(sum(count_offsets(d.offsets)), 0), 0))::bigint
      INTO _withheld
      FROM queue_deliveries d
     WHERE d.log_id = _log_id AND d.partition = _partition AND d.group_id = _group_id AND isfinite(d.leased_until);
    _max_count := _max_count - _withheld;
  END IF;

  FOR offsets, delivery_count, is_redriven, byte_count, room IN
    SELECT a.*
      FROM lease_returned_jobs(_group_id, _log_id, _partition, _holder, _max_count, _max_bytes, _until, _policy, _taken, _new) a
     WHERE EXISTS (SELECT FROM queue_deliveries d  -- usually saves the call
                    WHERE d.log_id = _log_id AND d.partition = _partition AND d.group_id = _group_id
                      AND d.leased_until IS NULL AND NOT d.is_prefetched AND d.available_at <= _now)
  LOOP
    _max_count := room;
    IF redelivery_limit(delivery_count - 1, 1, _policy) IS NOT NULL THEN
      _withheld := 0;  -- the whole delivery is limited
    END IF;
    room := room + _withheld;
    _max_bytes := _max_bytes - byte_count;
    _new.next_expiry := least(_new.next_expiry, _until);
    RETURN NEXT;
  END LOOP;

  IF _max_count > 0 AND _max_bytes > 0 AND least(_new.prefetched_from, _new.next_offset) < _earliest THEN
    _new := skip_deleted_jobs(_new, _earliest);
  END IF;
  IF _new.keyed_from IS NOT NULL THEN  -- for the jobs that were dead-lettered or dropped above
    _new := mark_blocked_jobs(_new, _new.keyed_from);
  END IF;
  delivery_count := 1;
  is_redriven := false;
  -- Each round delivers prefetched jobs, or else new ones. An ordered queue must prefetch those, to learn their keys.
  WHILE _max_count > 0 AND _max_bytes > 0 LOOP
    offsets := '{}';
    IF _new.prefetched_from IS NOT NULL AND _has_prefetched THEN
      SELECT l.* INTO offsets, byte_count, _new.prefetched_from
        FROM lease_prefetched_jobs(_new, _earliest, _holder, _max_count, _max_bytes, _until) l;
      _new.prefetched_count := CASE WHEN _new.prefetched_from IS NULL THEN 0
                                    ELSE greatest(_new.prefetched_count - count_offsets(offsets), 0) END;
      _has_prefetched := false;
    ELSIF _new.next_offset >= _end OR (_policy.is_ordered AND _new.prefetched_count >= _max_prefetched) THEN
      EXIT;
    ELSIF _policy.is_ordered THEN
      _seen := claim_next_jobs(_group_id, _log_id, _partition, _new.next_offset, _end, 1000, 16777216);
      EXIT WHEN _seen.next_offset = _new.next_offset;  -- an open transaction or cancellation
      _new := prefetch_jobs(_new, _seen.offsets, _seen.next_offset, _is_ordered => true);
      _has_prefetched := true;
    ELSE
      _seen := claim_next_jobs(_group_id, _log_id, _partition, _new.next_offset, _end, _max_count, _max_bytes,
                               _policy.reads_uncommitted);
      INSERT INTO queue_deliveries (
        log_id, partition, group_id, first_offset, delivery_count, leased_until, holder, offsets, batch_size, is_uncommitted)
      SELECT _log_id, _partition, _group_id, lower(r.offsets), 1, _until, _holder, r.offsets,
             (SELECT count_offsets(_seen.offsets)), _policy.reads_uncommitted
        FROM delivery_rows(_seen.offsets, _policy.has_row_per_job) r;
      offsets := _seen.offsets;
      byte_count := _seen.byte_count;
      _new.next_offset := _seen.next_offset;
      _end := _new.next_offset;
    END IF;
    CONTINUE WHEN isempty(offsets);
    _max_count := _max_count - count_offsets(offsets);
    _max_bytes := _max_bytes - byte_count;
    room := _max_count + _withheld;
    _new.next_expiry := least(_new.next_expiry, _until);
    RETURN NEXT;
  END LOOP;
  IF _new.prefetched_from IS NULL THEN
    _new.window_until := NULL;
  END IF;
  IF _new IS DISTINCT FROM _old THEN
    PERFORM store_queue_position(_new);
  END IF;
END
$$;
