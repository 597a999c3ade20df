-- prefetch_jobs: gives each of some new jobs a row of queue_deliveries, without delivering it.
--
-- Arguments: _position  the queue's position, before the jobs; _offsets, _next_offset  from next_jobs();
--            _is_ordered  store each job's order key instead of a copy of its record.
-- Returns:   the new position, which the caller stores.
-- Tables:    queue_deliveries (written), and as logged_jobs().
--
-- The caller holds lock_queue_partition().
CREATE OR REPLACE FUNCTION pgcursus_internal.prefetch_jobs(
  _position pgcursus_internal.queue_positions, _offsets int8multirange, _next_offset bigint, _is_ordered boolean)
RETURNS pgcursus_internal.queue_positions
LANGUAGE plpgsql VOLATILE
SET enable_sort = off
SET jit = off
AS $$
BEGIN
  INSERT INTO queue_deliveries (
    log_id, partition, group_id, first_offset, delivery_count, offsets, is_prefetched, byte_count, job_id, created_at,
    order_key, key, payload, event_type, metadata, headers)
  SELECT _position.log_id, _position.partition, _position.group_id, j.record_offset, 0,
         int8multirange(int8range(j.record_offset, j.record_offset + 1)), true,
         j.byte_count, j.id, j.created_at,
         CASE WHEN _is_ordered
              THEN order_key_of(_position.group_id, _position.log_id, _position.partition, j.record_offset, j.key) END,
         CASE WHEN NOT _is_ordered THEN j.key END, CASE WHEN NOT _is_ordered THEN j.payload END,
         CASE WHEN NOT _is_ordered THEN j.event_type END, CASE WHEN NOT _is_ordered THEN j.metadata END,
         CASE WHEN NOT _is_ordered THEN j.headers END
    FROM logged_jobs(_position.log_id, _position.partition, _offsets) j;
  _position.prefetched_from := least(_position.prefetched_from, lower(_offsets));
  _position.next_offset := _next_offset;
  RETURN _position;
END
$$;
