-- lock_deliveries: locks and returns some rows of queue_deliveries, except those that another transaction has locked.
--
-- Arguments: _position  the queue's position; _first_offsets  of the rows.
-- Tables:    queue_deliveries (locked).
CREATE OR REPLACE FUNCTION pgcursus_internal.lock_deliveries(_position pgcursus_internal.queue_positions, _first_offsets bigint[])
RETURNS SETOF pgcursus_internal.queue_deliveries
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN QUERY
  SELECT d.*
    FROM unnest(_first_offsets) AS u (first_offset)
   CROSS JOIN LATERAL (  -- one lookup for each, whatever the statistics
      SELECT o.*
        FROM queue_deliveries o
       WHERE o.log_id = _position.log_id AND o.partition = _position.partition AND o.group_id = _position.group_id
         AND o.first_offset = u.first_offset
         FOR UPDATE SKIP LOCKED) d;
END
$$;
