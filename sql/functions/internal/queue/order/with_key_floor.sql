-- with_key_floor: returns a position whose key_floor() for an order key is at most an offset.
--
-- The key gets a floor of its own if there is room. Otherwise keyed_from is lowered.
CREATE OR REPLACE FUNCTION pgcursus_internal.with_key_floor(_position pgcursus_internal.queue_positions, _order_key bytea, _offset bigint)
RETURNS pgcursus_internal.queue_positions
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _max_bytes CONSTANT int := 8000;  -- of key_floors, for about 150 keys
  _name      CONSTANT text := encode(_order_key, 'hex');
BEGIN
  IF key_floor(_position, _order_key) <= _offset THEN
    RETURN _position;
  ELSIF _position.key_floors ? _name OR octet_length(_position.key_floors::text) < _max_bytes THEN
    _position.key_floors := _position.key_floors || jsonb_build_object(_name, _offset);
  ELSE
    _position.keyed_from := _offset;
  END IF;
  RETURN _position;
END
$$;
