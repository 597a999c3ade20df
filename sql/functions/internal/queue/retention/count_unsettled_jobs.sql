-- count_unsettled_jobs: returns an upper bound on the unsettled jobs below an offset of a partition, by queue name.
--
-- Returns:   a JSON object; NULL if there are none.
-- Tables:    as current_deliveries() and unsettled_queues().
CREATE OR REPLACE FUNCTION pgcursus_internal.count_unsettled_jobs(_log_id bigint, _partition int, _end bigint)
RETURNS jsonb
LANGUAGE sql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT jsonb_object_agg(q.name, greatest(_end - q.next_offset, 0) + (
           SELECT coalesce(sum(count_offsets(d.offsets * int8multirange(int8range(q.first_offset, _end)))), 0)
             FROM current_deliveries(q.group_id, _log_id, _partition) d
            WHERE d.first_offset < _end AND NOT d.is_redriven))
    FROM unsettled_queues(_log_id, _partition, _end) q
$$;
