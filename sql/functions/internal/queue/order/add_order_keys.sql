-- add_order_keys: gives each job of an ordered queue's partition a row of its own, with its order_key_of().
--
-- Arguments: _position  the queue's position, with a keyed_from.
-- Returns:   the new position. It is not is_keyed if rows without a key remain, because they are many or locked.
-- Tables:    as deliveries_within(), remove_delivery(), insert_delivery() and queued_jobs().
--
-- Such rows come from redrives, and from before the queue was ordered. The caller holds lock_queue_partition().
CREATE OR REPLACE FUNCTION pgcursus_internal.add_order_keys(_position pgcursus_internal.queue_positions)
RETURNS pgcursus_internal.queue_positions
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _unkeyed CONSTANT bigint[] := ARRAY(SELECT d.first_offset FROM deliveries_within(_position) d WHERE d.order_key IS NULL LIMIT 1000);
  _row     queue_deliveries;
  _offsets int8multirange;
  _key     bytea;
BEGIN
  FOR _row IN SELECT d.* FROM lock_deliveries(_position, _unkeyed) d LOOP
    PERFORM remove_delivery(_row);
    _offsets := _row.offsets;
    _row := without_record_copy(_row);
    _row.is_blocked := _row.leased_until IS NULL;  -- until mark_blocked_jobs() finds the first
    FOR _row.first_offset, _key IN  -- deleted records stay, for lease_returned_jobs() to report
      SELECT n.n, j.key
        FROM unnest(_offsets) AS u (r)
       CROSS JOIN generate_series(lower(u.r), upper(u.r) - 1) AS n (n)
        FULL JOIN queued_jobs(_row.group_id, _row.log_id, _row.partition, _offsets, _row.is_redriven) j ON j.record_offset = n.n
    LOOP
      _row.offsets := int8multirange(int8range(_row.first_offset, _row.first_offset + 1));
      _row.order_key := order_key_of(_row.group_id, _row.log_id, _row.partition, _row.first_offset, _key);
      PERFORM insert_delivery(_row);
      _position := with_key_floor(_position, _row.order_key, _row.first_offset);
    END LOOP;
  END LOOP;
  _position.is_keyed := NOT EXISTS (SELECT FROM deliveries_within(_position) d WHERE d.order_key IS NULL);
  RETURN _position;
END
$$;
