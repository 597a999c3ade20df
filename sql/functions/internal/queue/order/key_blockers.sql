-- key_blockers: returns a row if a job of an ordered queue must wait for another job of its key.
--
-- Arguments: _position  the queue's position; _order_key, _offset  of the job, which is not leased.
-- Tables:    queue_deliveries (read).
--
-- A job waits for every earlier one. It also waits for a later one that is running, which is possible after a redrive.
-- There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.key_blockers(_position pgcursus_internal.queue_positions, _order_key bytea, _offset bigint)
RETURNS TABLE (first_offset bigint)
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT o.first_offset
    FROM pgcursus_internal.queue_deliveries o
   WHERE o.order_key = _order_key AND NOT o.is_blocked AND o.first_offset + 0 >= pgcursus_internal.key_floor(_position, _order_key)
     AND o.first_offset + 0 < _position.next_offset AND (o.first_offset < _offset OR o.leased_until IS NOT NULL)
   UNION ALL
  SELECT o.first_offset
    FROM pgcursus_internal.queue_deliveries o
   WHERE o.order_key = _order_key AND o.is_blocked AND o.first_offset + 0 >= pgcursus_internal.key_floor(_position, _order_key)
     AND o.first_offset + 0 < _offset
   LIMIT 1
$$;
