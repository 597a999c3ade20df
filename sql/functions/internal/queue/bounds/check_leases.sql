-- check_leases: makes the jobs of a partition whose leases have expired available again.
--
-- Arguments: _position  the queue's position.
-- Returns:   the new position. The caller must pass it to apply_queue_changes(), and store it.
-- Tables:    queue_deliveries (written), and as tighten_bounds().
--
-- tighten_bounds() sees every lease, but does not run at every check if there are many. The checks in between read the
-- index from next_expiry on. They can miss a lease that is not committed yet, so they follow each other within
-- a second until tighten_bounds() has run. The caller holds lock_queue_partition().
CREATE OR REPLACE FUNCTION pgcursus_internal.check_leases(_position pgcursus_internal.queue_positions)
RETURNS pgcursus_internal.queue_positions
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _now       CONSTANT timestamptz := clock_timestamp();
  _soon      CONSTANT timestamptz := _now + interval '1 second';
  _tightened record;
  _expired   bigint[];  -- first_offset of each row
  _returned  record;
BEGIN
  _position.moved_at := _now;  -- store_queue_position() notices if the clock is set back from here on
  IF _position.tighten_after <= 0 OR _position.tighten_at < _now THEN
    _tightened := tighten_bounds(_position, _now);
    _position := _tightened.new_position;
    _expired := _tightened.expired;
  ELSE
    WITH leases AS NOT MATERIALIZED (
      SELECT d.first_offset, d.leased_until
        FROM queue_deliveries d
       WHERE d.log_id = _position.log_id AND d.partition = _position.partition AND d.group_id = _position.group_id
         AND isfinite(d.leased_until)
    )
    SELECT nullif(ARRAY(SELECT l.first_offset FROM leases l WHERE l.leased_until BETWEEN _position.next_expiry AND _now
                         ORDER BY l.leased_until), '{}'),
           coalesce((SELECT l.leased_until FROM leases l WHERE l.leased_until > _now AND l.leased_until < _soon
                      ORDER BY l.leased_until LIMIT 1), _soon)
      INTO _expired, _position.next_expiry;
  END IF;
  IF _expired IS NULL THEN
    RETURN _position;
  END IF;

  WITH expired AS (
    UPDATE queue_deliveries d SET leased_until = NULL
     WHERE d.ctid = ANY (ARRAY(
             SELECT (SELECT o.ctid
                       FROM queue_deliveries o
                      WHERE o.log_id = _position.log_id AND o.partition = _position.partition AND o.group_id = _position.group_id
                        AND o.first_offset = u.first_offset AND o.leased_until <= _now
                        FOR UPDATE SKIP LOCKED)
               FROM unnest(_expired) AS u (first_offset)))
    RETURNING delivery_span(d.first_offset, d.offsets) AS span
  )
  SELECT coalesce(range_agg(e.span), '{}') AS offsets, count(*) AS row_count INTO _returned FROM expired e;
  _position.returned_offsets := _position.returned_offsets + _returned.offsets;
  IF _returned.row_count < cardinality(_expired) THEN  -- the transaction that is acknowledging a row may roll back
    _position.next_expiry := least(_position.next_expiry, _soon);
    _position.tighten_at := least(_position.tighten_at, _soon);
  END IF;
  RETURN _position;
END
$$;
