-- open_window: lets take() lease a partition's prefetched jobs directly for a short time, prefetching them if necessary.
--
-- Arguments: _topic; _partition  the caller has acquired records from it; _batch_size  the number that it asked for.
-- Tables:    queue_positions (written), and as queue_work(), claim_next_jobs() and prefetch_jobs().
--
-- While a window is open, workers look at no other partition, so its length is the longest delay that it adds to the
-- redeliveries there. It does not open while redeliveries are due, or for so few jobs that it would not pay.
CREATE OR REPLACE FUNCTION pgcursus_internal.open_window(
  _group_id bigint, _topic pgcursus_internal.topic_definitions, _partition int, _batch_size int)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _now       CONSTANT timestamptz := clock_timestamp();
  _length    CONSTANT interval := interval '200 ms';
  _min_count CONSTANT int := greatest(32, 2 * _batch_size);
  _max_count CONSTANT int := least(256 * _batch_size, 1000);
  _max_bytes CONSTANT int := 1048576;  -- take_as() relies on it
  _position  queue_positions;
  _end       bigint;
  _seen      record;
BEGIN
  SELECT q.* INTO _position FROM queue_position(_group_id, _topic.log_id, _partition) q;
  IF _position.prefetched_from IS NULL THEN
    SELECT t.committed_limit INTO _end FROM partition_tail(_topic.log_id, _partition) t;
    IF (_end - _position.next_offset >= _min_count) IS NOT TRUE THEN
      RETURN;
    END IF;
  END IF;
  PERFORM
     FROM generate_series(0, _topic.partition_count - 1) AS p (n), queue_work(_group_id, _topic.log_id, p.n, _now) w
    WHERE w.has_redeliveries;
  IF FOUND THEN
    RETURN;
  END IF;
  IF _position.prefetched_from IS NULL THEN
    _seen := claim_next_jobs(_group_id, _topic.log_id, _partition, _position.next_offset, _end, _max_count, _max_bytes);
    IF count_offsets(_seen.offsets) < _min_count THEN
      RETURN;
    END IF;
    _position := prefetch_jobs(_position, _seen.offsets, _seen.next_offset, _is_ordered => false);
  END IF;
  _position.window_until := clock_timestamp() + _length;
  PERFORM store_queue_position(_position);
END
$$;
