-- partition_of_key: implements the hash_key partitioner: 64-bit FNV-1a modulo the partition count, as in the broker.
--
-- The hash is kept as two unsigned 32-bit halves, because bigint arithmetic raises an error on overflow. To multiply by
-- the prime 2^40 + 435 modulo 2^64, the low half times 435 carries into the high half, to which the low half shifted
-- left by 8 (40 - 32) is added.
CREATE OR REPLACE FUNCTION pgcursus_internal.partition_of_key(_key bytea, _partition_count int)
RETURNS int
LANGUAGE plpgsql IMMUTABLE STRICT PARALLEL SAFE
AS $$
DECLARE
  _low  bigint := x'84222325'::bigint;  -- low half of the offset basis 14695981039346656037
  _high bigint;
BEGIN
  -- Modulo a power of two, only the low half matters.
  IF _partition_count & (_partition_count - 1) = 0 THEN
    FOR _i IN 0 .. octet_length(_key) - 1 LOOP
      _low := ((_low # get_byte(_key, _i)) * 435) & x'ffffffff'::bigint;
    END LOOP;
    RETURN (_low % _partition_count)::int;
  END IF;
  _high := x'cbf29ce4'::bigint;
  FOR _i IN 0 .. octet_length(_key) - 1 LOOP
    _low := _low # get_byte(_key, _i);
    _high := (_high * 435 + ((_low * 435) >> 32) + (_low << 8)) & x'ffffffff'::bigint;
    _low := (_low * 435) & x'ffffffff'::bigint;
  END LOOP;
  RETURN (((_high % _partition_count) * (4294967296 % _partition_count) + _low) % _partition_count)::int;
END
$$;
