-- int_at: the big-endian 32-bit integer that starts at a position, counted from 1. The reverse of int4send().
CREATE OR REPLACE FUNCTION pgcursus_internal.int_at(_bytes bytea, _position int)
RETURNS int
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
  SELECT get_byte(_bytes, _position - 1) << 24 | (get_byte(_bytes, _position) << 16) | (get_byte(_bytes, _position + 1) << 8)
         | get_byte(_bytes, _position + 2)
$$;
