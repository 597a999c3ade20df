-- key_floor: returns an offset below which a key of an ordered queue has no row; NULL if no row can be blocked.
CREATE OR REPLACE FUNCTION pgcursus_internal.key_floor(_position pgcursus_internal.queue_positions, _order_key bytea)
RETURNS bigint
LANGUAGE sql IMMUTABLE
AS $$
  SELECT coalesce((_position.key_floors ->> encode(_order_key, 'hex'))::bigint, _position.keyed_from)
$$;
