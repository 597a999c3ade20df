-- deliveries_in: returns the rows of queue_deliveries that begin at some offsets of a queue's partition.
--
-- Tables:    queue_deliveries (read).
--
-- There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.deliveries_in(_position pgcursus_internal.queue_positions, _offsets int8multirange)
RETURNS SETOF pgcursus_internal.queue_deliveries
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT d.*
    FROM unnest(_offsets) AS u (r)
   CROSS JOIN LATERAL (
      SELECT o.*
        FROM pgcursus_internal.queue_deliveries o
       WHERE o.log_id = _position.log_id AND o.partition = _position.partition AND o.group_id = _position.group_id
         AND o.first_offset >= lower(u.r) AND o.first_offset < upper(u.r)
      OFFSET 0) d  -- one scan for each range
$$;
