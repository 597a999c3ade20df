-- with_leases: returns a position whose bounds include jobs that have just been leased until a time.
--
-- Every row begins at one of its offsets when it is leased, and so do the rows into which it is split.
CREATE OR REPLACE FUNCTION pgcursus_internal.with_leases(
  _position pgcursus_internal.queue_positions, _offsets int8multirange, _until timestamptz)
RETURNS pgcursus_internal.queue_positions
LANGUAGE plpgsql IMMUTABLE
AS $$
BEGIN
  _position.leased_offsets := _position.leased_offsets + _offsets;
  _position.next_expiry := least(_position.next_expiry, _until);
  _position.tighten_after := _position.tighten_after - count_offsets(_offsets);
  RETURN _position;
END
$$;
