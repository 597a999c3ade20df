-- key_blockers: returns a row if a job of an ordered queue must wait for another job of its key.
--
-- Arguments: _order_key, _offset  of the job; _keyed_from  of the queue's position.
-- Tables:    queue_deliveries (read).
--
-- A job waits for every earlier one. It also waits for a later one that is running, which is possible after a redrive.
-- No job is ever marked as blocked, so whatever removes a row also unblocks the next. There is no SET clause, so that
-- it can be inlined.
--
-- An old snapshot keeps the index entries of settled jobs. The search avoids them by going backwards, to _keyed_from.
CREATE OR REPLACE FUNCTION pgcursus_internal.key_blockers(_order_key bytea, _offset bigint, _keyed_from bigint)
RETURNS TABLE (first_offset bigint)
LANGUAGE sql STABLE ROWS 1
AS $$
  (SELECT o.first_offset
     FROM pgcursus_internal.queue_deliveries o
    WHERE o.order_key = _order_key AND o.first_offset >= _keyed_from AND o.first_offset < _offset
    ORDER BY o.first_offset DESC
    LIMIT 1)
   UNION ALL
  SELECT o.first_offset
    FROM pgcursus_internal.queue_deliveries o
   WHERE o.order_key = _order_key AND o.first_offset > _offset AND o.leased_until IS NOT NULL
   LIMIT 1
$$;
