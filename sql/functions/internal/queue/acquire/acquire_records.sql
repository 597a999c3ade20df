-- acquire_records: leases records of one partition to a worker: returned ones first, then prefetched and new ones.
--
-- Arguments: _work      from queue_work(); _holder  the worker;
--            _max_count, _max_bytes  as in visible_offsets();
--            _until     the end of the lease;
--            _from_end  on the queue's first use of the partition, start at the log end instead of the log start, unless
--              the policy says otherwise;
--            _policy    from queue_policy(); _taken  the number of records that the delivery has from other partitions.
-- Returns:   one row per set of offsets, with its delivery count, including this delivery, and approximate size;
--            is_redriven  the records are in redriven_records; room  how many more the delivery may contain.
-- Errors:    as dead_letter_records().
-- Tables:    queue_positions, queue_deliveries (written), and as the functions that it calls.
--
-- It reads the position once, passes it to each step, and stores it once. The caller holds lock_queue() and
-- lock_queue_partition().
CREATE OR REPLACE FUNCTION pgcursus_internal.acquire_records(
  _group_id bigint, _work pgcursus_internal.partition_work, _holder text, _max_count bigint, _max_bytes bigint,
  _until timestamptz, _from_end boolean, _policy pgcursus_internal.queue_settings, _taken bigint)
RETURNS TABLE (offsets int8multirange, delivery_count int, is_redriven boolean, byte_count bigint, room bigint)
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
#variable_conflict use_column
DECLARE
  _max_prefetched CONSTANT int := 10000;  -- so many blocked jobs hold back the partition of an ordered queue
  _old            queue_positions;
  _new            queue_positions;
  _seen           record;
  _has_prefetched boolean := true;       -- some of them may be available
  _has_new        boolean := true;       -- likewise in the log
  _withheld       bigint := 0::bigint;   -- the part of _max_count that exceeds the limit on leased records
BEGIN
  SELECT q.* INTO _old FROM queue_position(_group_id, _work.log_id, _work.partition) q;
  _new := CASE WHEN FOUND THEN _old ELSE start_queue_partition(_group_id, _work.log_id, _work.partition, _from_end, _policy) END;
  IF _new.version IS NULL THEN
    RETURN;
  END IF;
  _new := refresh_position(_new, _work, _policy.is_ordered);
  IF _policy.is_ordered AND NOT _new.is_keyed THEN
    _max_count := 0;
  ELSIF _policy.max_leased IS NOT NULL THEN
    SELECT least(_max_count, greatest(_max_count - _policy.max_leased + coalesce(sum(count_offsets(d.offsets)), 0), 0))::bigint
      INTO _withheld
      FROM deliveries_in(_new, _new.leased_offsets) d
     WHERE d.leased_until IS NOT NULL;
    _max_count := _max_count - _withheld;
  END IF;

  IF _max_count > 0 AND (NOT isempty(_new.returned_offsets) OR lower(_new.backoff_ends) <= clock_timestamp()) THEN
    FOR offsets, delivery_count, is_redriven, byte_count, room IN
      SELECT a.* FROM lease_returned_jobs(_new, _holder, _max_count, _max_bytes, _until, _policy, _taken) a
    LOOP
      _max_count := room;
      IF redelivery_limit(delivery_count - 1, 1, _policy) IS NOT NULL THEN
        _withheld := 0;  -- the whole delivery is limited
      END IF;
      room := room + _withheld;
      _max_bytes := _max_bytes - byte_count;
      _new := with_leases(_new, offsets, _until);
      RETURN NEXT;
    END LOOP;
    IF NOT isempty(_new.returned_offsets) THEN
      _new.returned_offsets := trim_available(_new, _new.returned_offsets, _is_prefetched => false);
    END IF;
    IF lower(_new.backoff_ends) <= clock_timestamp() THEN
      _new.backoff_ends := trim_backoff_ends(_new);
    END IF;
    IF _new.is_keyed THEN  -- for the jobs that were dead-lettered or dropped
      _new := apply_queue_changes(_new, true);
    END IF;
  END IF;

  delivery_count := 1;
  is_redriven := false;
  -- Each round delivers prefetched jobs, or else new ones. An ordered queue must prefetch those, to learn their keys.
  WHILE _max_count > 0 AND _max_bytes > 0 LOOP
    offsets := '{}';
    IF _has_prefetched AND NOT isempty(_new.prefetched_offsets) THEN
      _seen := lease_prefetched_jobs(_new, _work.earliest_offset, _holder, _max_count, _max_bytes, _until);
      offsets := _seen.offsets;
      byte_count := _seen.byte_count;
      _new.prefetched_offsets := trim_available(_new, _new.prefetched_offsets, _is_prefetched => true);
      _new.prefetched_count := greatest(_new.prefetched_count - count_offsets(offsets), 0);
      _has_prefetched := false;
    ELSIF NOT _has_new OR _new.next_offset >= _work.end_offset OR (_policy.is_ordered AND _new.prefetched_count >= _max_prefetched) THEN
      EXIT;
    ELSIF _policy.is_ordered THEN
      _seen := claim_next_jobs(_group_id, _work.log_id, _work.partition, _new.next_offset, _work.end_offset, 1000, 16777216);
      _has_new := _seen.next_offset > _new.next_offset;  -- otherwise an open transaction or cancellation is in the way
      _new := prefetch_jobs(_new, _seen.offsets, _seen.next_offset, _is_ordered => true);
      _has_prefetched := _has_new;
    ELSE
      _seen := claim_next_jobs(_group_id, _work.log_id, _work.partition, _new.next_offset, _work.end_offset, _max_count,
                               _max_bytes, _policy.reads_uncommitted);
      offsets := _seen.offsets;
      byte_count := _seen.byte_count;
      INSERT INTO queue_deliveries (
        log_id, partition, group_id, first_offset, delivery_count, leased_until, holder, offsets, batch_size, is_uncommitted)
      SELECT _work.log_id, _work.partition, _group_id, lower(r.offsets), 1, _until, _holder, r.offsets,
             (SELECT count_offsets(_seen.offsets)), _policy.reads_uncommitted
        FROM delivery_rows(_seen.offsets, _policy.has_row_per_job) r;
      IF NOT _policy.has_row_per_job THEN
        _new.widest_row := greatest(_new.widest_row, upper(offsets) - lower(offsets));
      END IF;
      _new.next_offset := _seen.next_offset;
      _has_new := false;
    END IF;
    CONTINUE WHEN isempty(offsets);
    _max_count := _max_count - count_offsets(offsets);
    _max_bytes := _max_bytes - byte_count;
    room := _max_count + _withheld;
    _new := with_leases(_new, offsets, _until);
    RETURN NEXT;
  END LOOP;

  IF room = 0 AND _policy.window_batch IS NOT NULL THEN  -- the delivery is full, so more jobs may be waiting
    _new := open_window(_new, _work.end_offset, _policy.window_batch);
  END IF;
  IF isempty(_new.prefetched_offsets) THEN
    _new.window_until := NULL;
  END IF;
  IF _new IS DISTINCT FROM _old THEN
    PERFORM store_queue_position(_new);
  END IF;
END
$$;
