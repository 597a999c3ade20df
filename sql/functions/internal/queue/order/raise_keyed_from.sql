-- raise_keyed_from: moves keyed_from of an ordered queue's position to the first job whose key is not in key_floors.
--
-- Returns:   the new position, which the caller stores.
-- Tables:    queue_deliveries (read).
--
-- A job that has been delivered may stay for long, and the searches of all other keys would begin at it. Its key therefore
-- gets a floor of its own, until mark_blocked_jobs() finds that it has caught up. The caller holds lock_queue_partition().
CREATE OR REPLACE FUNCTION pgcursus_internal.raise_keyed_from(_position pgcursus_internal.queue_positions)
RETURNS pgcursus_internal.queue_positions
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _first record;
BEGIN
  SELECT d.first_offset, d.is_prefetched, d.order_key INTO _first
    FROM queue_deliveries d
   WHERE d.log_id = _position.log_id AND d.partition = _position.partition AND d.group_id = _position.group_id
     AND d.first_offset >= _position.keyed_from AND d.first_offset < _position.next_offset
     AND NOT _position.key_floors ? encode(d.order_key, 'hex')
   ORDER BY d.first_offset
   LIMIT 1;
  IF NOT _first.is_prefetched THEN
    _position.keyed_from := _first.first_offset + 1;
    RETURN with_key_floor(_position, _first.order_key, _first.first_offset);
  END IF;
  _position.keyed_from := coalesce(_first.first_offset, _position.next_offset);
  RETURN _position;
END
$$;
