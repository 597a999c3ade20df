-- expire_leases: makes the jobs of a partition whose leases have expired available again.
--
-- Arguments: _position  the queue's position.
-- Returns:   when to do so again.
-- Tables:    queue_deliveries (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.expire_leases(_position pgcursus_internal.queue_positions)
RETURNS timestamptz
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _now CONSTANT timestamptz := clock_timestamp();
BEGIN
  UPDATE queue_deliveries d SET leased_until = NULL
   WHERE d.ctid = ANY (ARRAY(SELECT o.ctid
                               FROM queue_deliveries o
                              WHERE o.log_id = _position.log_id AND o.partition = _position.partition
                                AND o.group_id = _position.group_id AND isfinite(o.leased_until) AND o.leased_until <= _now
                              ORDER BY o.leased_until
                                FOR UPDATE SKIP LOCKED));
  RETURN least(
    -- Recheck skipped rows in a second: the transaction that is acknowledging them may roll back.
    (SELECT _now + interval '1 second'
       FROM first_lease_end(_position.group_id, _position.log_id, _position.partition, '-infinity') e
      WHERE e.at <= _now),
    (SELECT e.at FROM first_lease_end(_position.group_id, _position.log_id, _position.partition, _now) e),
    -- The jobs of a window are leased without the partition's lock, so leases of any length may not be visible yet.
    CASE WHEN _position.window_until IS NOT NULL THEN _now + interval '1 second' END,
    'infinity');
END
$$;
