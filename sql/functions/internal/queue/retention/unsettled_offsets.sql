-- unsettled_offsets: returns the offsets of a partition that a queue has not settled, without an upper bound.
--
-- Tables:    queue_positions, queue_deliveries (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.unsettled_offsets(_group_id bigint, _log_id bigint, _partition int)
RETURNS int8multirange
LANGUAGE sql STABLE
AS $$
  SELECT coalesce(range_agg(d.offsets), '{}')
         + int8multirange(int8range((SELECT q.next_offset FROM pgcursus_internal.queue_position(_group_id, _log_id, _partition) q), NULL))
    FROM pgcursus_internal.queue_deliveries d
   WHERE d.log_id = _log_id AND d.partition = _partition AND d.group_id = _group_id
$$;
