-- tighten_bounds: removes the settled jobs from the bounds of a queue's position.
--
-- Returns:   new_position  with the next_expiry of the leases that end after _now;
--            expired       first_offset of the other leased rows; NULL if there are none.
-- Tables:    queue_deliveries (read).
--
-- A row that an open transaction has changed is still visible as it was, so it stays within the bounds. If that
-- transaction has returned it, apply_queue_changes() takes over once it is no longer visible.
--
-- The next run will read the rows that remain, so it waits for as many further jobs, or as many milliseconds.
CREATE OR REPLACE FUNCTION pgcursus_internal.tighten_bounds(
  _position pgcursus_internal.queue_positions, _now timestamptz,
  OUT new_position pgcursus_internal.queue_positions, OUT expired bigint[])
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _min_jobs CONSTANT int := 16;
  _few_rows CONSTANT int := 256;  -- so many cost too little to wait
  _leases   record;
  _cost     bigint;
BEGIN
  SELECT coalesce(range_agg(delivery_span(d.first_offset, d.offsets)), '{}') AS offsets,
         count(d.leased_until) AS row_count, bool_or(d.is_prefetched) AS has_window,
         coalesce(max(upper(d.offsets) - d.first_offset), 1) AS widest_row,
         min(d.leased_until) FILTER (WHERE d.leased_until > _now) AS next_expiry,
         array_agg(d.first_offset) FILTER (WHERE d.leased_until <= _now) AS expired
    INTO _leases
    FROM deliveries_in(_position, _position.leased_offsets) d
   WHERE d.leased_until IS NOT NULL OR (d.is_prefetched AND d.order_key IS NULL);
  _position.leased_offsets := limit_ranges(_leases.offsets, 128);
  _position.rows_from := first_delivery_offset(_position);
  IF NOT isempty(_position.backoff_ends) THEN  -- for the jobs that were cancelled
    _position.backoff_ends := trim_backoff_ends(_position);
  END IF;
  IF isempty(_position.returned_offsets) AND isempty(_position.backoff_ends) THEN
    _position.widest_row := _leases.widest_row;
  END IF;

  _cost := _leases.row_count + count_offsets(_position.leased_offsets - _leases.offsets);
  _position.tighten_after := _min_jobs + _cost;
  _position.tighten_at := CASE WHEN _cost > _few_rows THEN _now + least(_cost, 60000) * interval '1 millisecond' ELSE '-infinity' END;
  _position.next_expiry := least(
    _leases.next_expiry,
    nullif(_position.tighten_at, '-infinity'),
    -- The jobs of a window are leased without the partition's lock, so leases of any length may not be visible yet.
    CASE WHEN _leases.has_window THEN _now + interval '1 second' END,
    'infinity');
  new_position := _position;
  expired := _leases.expired;
END
$$;
