-- delivery_at: returns the row of queue_deliveries that has a queue's job at an offset, if there is one.
--
-- Tables:    queue_deliveries (read).
--
-- There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.delivery_at(_group_id bigint, _log_id bigint, _partition int, _offset bigint)
RETURNS SETOF pgcursus_internal.queue_deliveries
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT l.*
    FROM (SELECT d.*
            FROM pgcursus_internal.queue_deliveries d
           WHERE d.log_id = _log_id AND d.partition = _partition AND d.group_id = _group_id AND d.first_offset <= _offset
           ORDER BY d.first_offset DESC
           LIMIT 1) l
   WHERE l.offsets @> _offset
$$;
