-- change_order: converts the rows of a queue's partition after it has become ordered or unordered, or after a redrive.
--
-- Arguments: _position  the queue's position, after apply_queue_changes(); _is_ordered  from queue_policy().
-- Returns:   the new position, which the caller must store. If rows are locked or too many, another call is needed: an
--            ordered queue is then not yet is_keyed, and an unordered one still has a keyed_from.
-- Tables:    as add_order_keys() and mark_blocked_jobs().
--
-- The caller holds lock_queue_partition().
CREATE OR REPLACE FUNCTION pgcursus_internal.change_order(_position pgcursus_internal.queue_positions, _is_ordered boolean)
RETURNS pgcursus_internal.queue_positions
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _keys bytea[];
  _key  record;
BEGIN
  IF _is_ordered THEN
    _position.keyed_from := coalesce(_position.keyed_from, _position.next_offset);
    _position := add_order_keys(_position);
    IF NOT _position.is_keyed THEN
      RETURN _position;
    END IF;
    -- While a queue is unordered, the floors apply only to its blocked rows.
    FOR _key IN SELECT d.order_key, min(d.first_offset) AS first_offset FROM deliveries_within(_position) d GROUP BY 1 ORDER BY 2 LOOP
      _position := with_key_floor(_position, _key.order_key, _key.first_offset);
      _keys := array_append(_keys, _key.order_key);
    END LOOP;
    RETURN mark_blocked_jobs(_position, _keys, _is_ordered);
  END IF;

  _position.is_keyed := false;
  _position := mark_blocked_jobs(_position, ARRAY(SELECT d.order_key FROM deliveries_within(_position) d WHERE d.is_blocked), _is_ordered);
  IF NOT EXISTS (SELECT FROM deliveries_within(_position) d WHERE d.is_blocked) THEN
    _position.keyed_from := NULL;
    _position.key_floors := '{}';
  END IF;
  RETURN _position;
END
$$;
