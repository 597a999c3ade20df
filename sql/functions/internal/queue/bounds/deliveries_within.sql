-- deliveries_within: returns all rows of queue_deliveries of a queue's partition, by the bounds of its position.
--
-- Arguments: _position  as it is stored in the statement's snapshot, or as the holder of the partition's lock has changed it.
-- Tables:    queue_deliveries, queue_changes (read).
--
-- A blocked row is found by its key, which has a row that is not blocked, or a change. There is no SET clause, so that it
-- can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.deliveries_within(_position pgcursus_internal.queue_positions)
RETURNS SETOF pgcursus_internal.queue_deliveries
LANGUAGE sql STABLE ROWS 10
AS $$
  WITH bounds AS MATERIALIZED (
    SELECT _position.returned_offsets + coalesce(range_agg(c.span) FILTER (WHERE c.available_at = '-infinity'), '{}') AS returned_offsets,
           _position.backoff_ends + coalesce(range_agg(pgcursus_internal.backoff_end(c.available_at)), '{}') AS backoff_ends,
           array_agg(c.order_key) FILTER (WHERE c.order_key IS NOT NULL) AS order_keys
      FROM pgcursus_internal.pending_changes(_position.group_id, _position.log_id, _position.partition, _position.changes_horizon) c
  ), unblocked AS NOT MATERIALIZED (
    SELECT d.*
      FROM pgcursus_internal.deliveries_in(_position, _position.leased_offsets + _position.prefetched_offsets) d
     WHERE (d.leased_until IS NOT NULL OR d.is_prefetched) AND NOT d.is_blocked
     UNION ALL
    SELECT d.* FROM bounds b, pgcursus_internal.available_in(_position, b.returned_offsets, false) d
     UNION ALL
    SELECT d.* FROM bounds b, pgcursus_internal.backoffs_in(_position, b.backoff_ends) d
  )
  SELECT u.* FROM unblocked u
   UNION ALL
  SELECT d.*
    FROM (SELECT u.order_key FROM unblocked u UNION SELECT unnest(b.order_keys) FROM bounds b) k
   CROSS JOIN LATERAL (
      SELECT o.*
        FROM pgcursus_internal.queue_deliveries o
       WHERE o.order_key = k.order_key AND o.is_blocked
         AND o.first_offset + 0 >= pgcursus_internal.key_floor(_position, k.order_key) AND o.first_offset + 0 < _position.next_offset
      OFFSET 0) d
   WHERE _position.keyed_from IS NOT NULL
$$;
