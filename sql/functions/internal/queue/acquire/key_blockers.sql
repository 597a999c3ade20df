-- key_blockers: returns a row if a job of an ordered queue must wait for another job of its key.
--
-- Arguments: _order_key, _offset  of the job, which is not leased; _keyed_from  of the queue's position.
-- Tables:    queue_deliveries (read).
--
-- A job waits for every earlier one. It also waits for a later one that is running, which is possible after a redrive.
-- An old snapshot keeps the index entries of settled jobs, so the search starts at _keyed_from. There is no SET clause, so
-- that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.key_blockers(_order_key bytea, _offset bigint, _keyed_from bigint)
RETURNS TABLE (first_offset bigint)
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT o.first_offset
    FROM pgcursus_internal.queue_deliveries o
   WHERE o.order_key = _order_key AND NOT o.is_blocked AND o.first_offset >= _keyed_from
     AND (o.first_offset < _offset OR o.leased_until IS NOT NULL)
   UNION ALL
  SELECT o.first_offset
    FROM pgcursus_internal.queue_deliveries o
   WHERE o.order_key = _order_key AND o.is_blocked AND o.first_offset >= _keyed_from AND o.first_offset < _offset
   LIMIT 1
$$;
