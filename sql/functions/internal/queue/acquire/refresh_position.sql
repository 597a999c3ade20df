-- refresh_position: brings a queue's position up to date with expired leases, deleted records and other transactions.
--
-- Arguments: _position  as it is stored; _work  from queue_work(); _is_ordered  from queue_policy().
-- Returns:   the new position, which the caller must store.
-- Tables:    as the functions that it calls.
--
-- A queue that keeps up needs none of the steps for most jobs. The caller holds lock_queue_partition().
CREATE OR REPLACE FUNCTION pgcursus_internal.refresh_position(
  _position pgcursus_internal.queue_positions, _work pgcursus_internal.partition_work, _is_ordered boolean)
RETURNS pgcursus_internal.queue_positions
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  IF _position.moved_at > clock_timestamp() THEN
    _position := after_clock_step(_position);
  END IF;
  IF _position.next_expiry <= clock_timestamp() OR _position.tighten_after <= 0 THEN
    _position := apply_queue_changes(check_leases(_position), _is_ordered);
  ELSIF _work.reason NOT IN ('jobs', 'one_job') THEN
    _position := apply_queue_changes(_position, _is_ordered);
  END IF;
  IF least(lower(_position.prefetched_offsets), _position.next_offset) < _work.earliest_offset THEN
    _position := apply_queue_changes(skip_deleted_jobs(_position, _work.earliest_offset), _is_ordered);
  END IF;
  IF _is_ordered AND _position.is_keyed THEN
    _position := raise_keyed_from(_position);
  ELSIF _is_ordered OR _position.keyed_from IS NOT NULL THEN
    _position := change_order(_position, _is_ordered);
  END IF;
  RETURN _position;
END
$$;
