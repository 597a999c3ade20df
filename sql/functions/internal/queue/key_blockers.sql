-- key_blockers: returns a row if a job of an ordered queue must wait for another job of its key.
--
-- Tables:    queue_deliveries (read).
--
-- A job waits for every earlier one. It also waits for a later one that is running, which is possible after a redrive.
-- No job is ever marked as blocked, so whatever removes a row also unblocks the next. There is no SET clause, so that
-- it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.key_blockers(_order_key bytea, _offset bigint)
RETURNS TABLE (first_offset bigint)
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT o.first_offset
    FROM pgcursus_internal.queue_deliveries o
   WHERE o.order_key = _order_key AND (o.first_offset < _offset OR o.leased_until IS NOT NULL)
   LIMIT 1
$$;
