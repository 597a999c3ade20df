-- first_queue_position: returns a position at an offset, for a queue that has no deliveries in the partition.
CREATE OR REPLACE FUNCTION pgcursus_internal.first_queue_position(_group_id bigint, _log_id bigint, _partition int, _offset bigint)
RETURNS pgcursus_internal.queue_positions
LANGUAGE sql STABLE
AS $$
  SELECT ROW(_log_id, _partition, _group_id, 0, _offset, 'infinity', now(), NULL, NULL, NULL, 0,
             int8multirange(int8range(0, _offset)))::pgcursus_internal.queue_positions
$$;
