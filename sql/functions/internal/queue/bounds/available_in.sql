-- available_in: returns the prefetched or the returned rows of queue_deliveries that begin at some offsets, in that order.
--
-- Tables:    queue_deliveries (read).
--
-- It omits the rows that are blocked or have a backoff. There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.available_in(
  _position pgcursus_internal.queue_positions, _offsets int8multirange, _is_prefetched boolean)
RETURNS SETOF pgcursus_internal.queue_deliveries
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT d.*
    FROM unnest(_offsets) AS u (r)
   CROSS JOIN LATERAL (
      SELECT o.*
        FROM pgcursus_internal.queue_deliveries o
       WHERE o.log_id + 0 = _position.log_id AND o.partition + 0 = _position.partition AND o.group_id + 0 = _position.group_id
         AND o.leased_until IS NULL AND NOT o.is_blocked AND o.is_prefetched = _is_prefetched
         AND o.available_at = '-infinity' AND o.first_offset + 0 >= lower(u.r) AND o.first_offset + 0 < upper(u.r)
       ORDER BY o.first_offset + 0) d
$$;
