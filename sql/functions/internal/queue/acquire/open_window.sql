-- open_window: lets take() lease a partition's prefetched jobs directly for a short time, prefetching them if necessary.
--
-- Arguments: _position  the queue's position, after a delivery; _end  as in partition_work; _batch_size  the jobs per call.
-- Returns:   the new position, which the caller must store.
-- Tables:    as claim_next_jobs() and prefetch_jobs().
--
-- While a window is open, workers look at no other partition, so its length is the longest delay that it adds to the
-- redeliveries there. It does not open while redeliveries are due, or for so few jobs that it would not pay.
CREATE OR REPLACE FUNCTION pgcursus_internal.open_window(_position pgcursus_internal.queue_positions, _end bigint, _batch_size int)
RETURNS pgcursus_internal.queue_positions
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _length    CONSTANT interval := interval '200 ms';
  _min_count CONSTANT int := greatest(32, 2 * _batch_size);
  _max_bytes CONSTANT int := 1048576;  -- take_as() relies on it
  _seen      record;
BEGIN
  IF isempty(_position.prefetched_offsets) AND _end - _position.next_offset < _min_count THEN
    RETURN _position;
  ELSIF NOT isempty(_position.returned_offsets) OR lower(_position.backoff_ends) <= clock_timestamp() THEN
    RETURN _position;
  ELSIF isempty(_position.prefetched_offsets) THEN
    _seen := claim_next_jobs(_position.group_id, _position.log_id, _position.partition, _position.next_offset, _end,
                             least(256 * _batch_size, 1000), _max_bytes);
    IF count_offsets(_seen.offsets) < _min_count THEN
      RETURN _position;
    END IF;
    _position := prefetch_jobs(_position, _seen.offsets, _seen.next_offset, _is_ordered => false);
    _position := with_leases(_position, _seen.offsets, _position.next_expiry);  -- no lease from the window ends earlier
  END IF;
  _position.window_until := clock_timestamp() + _length;
  RETURN _position;
END
$$;
