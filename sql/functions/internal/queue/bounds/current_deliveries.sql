-- current_deliveries: returns all rows of queue_deliveries of a queue's partition, without passing those of settled jobs.
--
-- Tables:    queue_positions (read), and as deliveries_within().
--
-- A queue without a position can have redriven jobs. There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.current_deliveries(_group_id bigint, _log_id bigint, _partition int)
RETURNS SETOF pgcursus_internal.queue_deliveries
LANGUAGE sql STABLE ROWS 10
AS $$
  SELECT d.*
    FROM (SELECT coalesce((SELECT q FROM pgcursus_internal.queue_position(_group_id, _log_id, _partition) q),
                          pgcursus_internal.first_queue_position(_group_id, _log_id, _partition, 0)) AS position
          OFFSET 0) p
   CROSS JOIN LATERAL pgcursus_internal.deliveries_within(p.position) d
$$;
