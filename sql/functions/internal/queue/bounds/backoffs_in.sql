-- backoffs_in: returns the rows of queue_deliveries that are not blocked and whose backoff ends at some times, in that order.
--
-- Tables:    queue_deliveries (read).
--
-- There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.backoffs_in(_position pgcursus_internal.queue_positions, _times tstzmultirange)
RETURNS SETOF pgcursus_internal.queue_deliveries
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT d.*
    FROM unnest(_times) AS u (r)
   CROSS JOIN LATERAL (
      SELECT o.*
        FROM pgcursus_internal.queue_deliveries o
       WHERE o.log_id + 0 = _position.log_id AND o.partition + 0 = _position.partition AND o.group_id + 0 = _position.group_id
         AND o.leased_until IS NULL AND NOT o.is_blocked AND NOT o.is_prefetched AND o.available_at BETWEEN lower(u.r) AND upper(u.r)
       ORDER BY o.available_at) d
$$;
