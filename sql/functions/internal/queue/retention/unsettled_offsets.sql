-- unsettled_offsets: returns the offsets of a partition that a queue has not settled, without an upper bound.
--
-- Tables:    as current_deliveries().
CREATE OR REPLACE FUNCTION pgcursus_internal.unsettled_offsets(_group_id bigint, _log_id bigint, _partition int)
RETURNS int8multirange
LANGUAGE sql STABLE
AS $$
  SELECT coalesce(range_agg(d.offsets), '{}')
         + int8multirange(int8range((SELECT q.next_offset FROM pgcursus_internal.queue_position(_group_id, _log_id, _partition) q), NULL))
    FROM pgcursus_internal.current_deliveries(_group_id, _log_id, _partition) d
$$;
