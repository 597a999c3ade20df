-- delivery_at: returns the row of queue_deliveries that has a queue's job at an offset, if there is one.
--
-- Tables:    as delivery_before().
--
-- There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.delivery_at(_group_id bigint, _log_id bigint, _partition int, _offset bigint)
RETURNS SETOF pgcursus_internal.queue_deliveries
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT d.* FROM pgcursus_internal.delivery_before(_group_id, _log_id, _partition, _offset) d WHERE d.offsets @> _offset
$$;
