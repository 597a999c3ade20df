-- prefetch_jobs: gives each of some new jobs a row of queue_deliveries, without delivering it.
--
-- Arguments: _position  the queue's position, before the jobs; _offsets, _next_offset  from next_jobs();
--            _is_ordered  store each job's order key, and whether it is blocked, instead of a copy of its record.
-- Returns:   the new position, which the caller stores.
-- Tables:    queue_deliveries (written), and as logged_jobs().
--
-- The caller holds lock_queue_partition().
CREATE OR REPLACE FUNCTION pgcursus_internal.prefetch_jobs(
  _position pgcursus_internal.queue_positions, _offsets int8multirange, _next_offset bigint, _is_ordered boolean)
RETURNS pgcursus_internal.queue_positions
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  IF _is_ordered THEN
    WITH jobs AS MATERIALIZED (
      SELECT j.record_offset, j.byte_count,
             order_key_of(_position.group_id, _position.log_id, _position.partition, j.record_offset, j.key) AS order_key
        FROM logged_jobs(_position.log_id, _position.partition, _offsets) j
    )
    INSERT INTO queue_deliveries (
      log_id, partition, group_id, first_offset, delivery_count, offsets, is_prefetched, byte_count, order_key, is_blocked)
    SELECT _position.log_id, _position.partition, _position.group_id, j.record_offset, 0,
           int8multirange(int8range(j.record_offset, j.record_offset + 1)), true, j.byte_count, j.order_key,
           j.record_offset > min(j.record_offset) OVER (PARTITION BY j.order_key)
             OR EXISTS (SELECT FROM key_blockers(_position, j.order_key, j.record_offset))
      FROM jobs j
     ORDER BY j.record_offset;
    _position.prefetched_count := _position.prefetched_count + count_offsets(_offsets);
  ELSE
    INSERT INTO queue_deliveries (
      log_id, partition, group_id, first_offset, delivery_count, offsets, is_prefetched, byte_count, job_id, created_at,
      key, payload, event_type, metadata, headers)
    SELECT _position.log_id, _position.partition, _position.group_id, j.record_offset, 0,
           int8multirange(int8range(j.record_offset, j.record_offset + 1)), true, j.byte_count, j.id, j.created_at,
           j.key, j.payload, j.event_type, j.metadata, j.headers
      FROM logged_jobs(_position.log_id, _position.partition, _offsets) j;
  END IF;
  _position.prefetched_offsets := _position.prefetched_offsets + multirange(range_merge(_offsets));
  _position.next_offset := _next_offset;
  RETURN _position;
END
$$;
