-- queue_start: returns a queue's first unacknowledged offset in a partition; NULL before the first delivery.
--
-- Tables:    queue_positions (read), and as count_deliveries().
CREATE OR REPLACE FUNCTION pgcursus_internal.queue_start(_group_id bigint, _log_id bigint, _partition int)
RETURNS bigint
LANGUAGE sql STABLE
AS $$
  SELECT coalesce((pgcursus_internal.count_deliveries(_group_id, _log_id, _partition, 0)).first_offset,
                  (SELECT q.next_offset FROM pgcursus_internal.queue_position(_group_id, _log_id, _partition) q))
$$;
