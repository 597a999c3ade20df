-- delivery_before: returns the only row of queue_deliveries whose delivery_span() can have an offset, if there is one.
--
-- Tables:    queue_deliveries, queue_positions (read).
--
-- There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.delivery_before(_group_id bigint, _log_id bigint, _partition int, _offset bigint)
RETURNS SETOF pgcursus_internal.queue_deliveries
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT d.*
    FROM pgcursus_internal.queue_deliveries d
   WHERE d.log_id = _log_id AND d.partition = _partition AND d.group_id = _group_id AND d.first_offset <= _offset
     AND d.first_offset > coalesce((SELECT CASE WHEN _offset < q.next_offset THEN _offset - q.widest_row ELSE _offset END
                                      FROM pgcursus_internal.queue_position(_group_id, _log_id, _partition) q), -1)
   ORDER BY d.first_offset DESC
   LIMIT 1
$$;
