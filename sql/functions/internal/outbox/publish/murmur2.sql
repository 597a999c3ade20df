-- murmur2: computes the 32-bit MurmurHash2 of a key without its sign bit, as Kafka's default partitioner does.
--
-- The products have at most 63 bits and fit in a bigint.
CREATE OR REPLACE FUNCTION pgcursus_internal.murmur2(_key bytea)
RETURNS bigint
LANGUAGE plpgsql IMMUTABLE STRICT PARALLEL SAFE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _mask       CONSTANT bigint := x'ffffffff'::bigint;
  _multiplier CONSTANT bigint := x'5bd1e995'::bigint;
  _length     int    := octet_length(_key);
  _hash       bigint := x'9747b28c'::bigint # _length;
  _word       bigint;
BEGIN
  FOR _i IN 0 .. _length / 4 - 1 LOOP
    _word := get_byte(_key, 4 * _i) + get_byte(_key, 4 * _i + 1) * 256 + get_byte(_key, 4 * _i + 2) * 65536
             + get_byte(_key, 4 * _i + 3) * 16777216::bigint;
    _word := (_word * _multiplier) & _mask;
    _word := _word # (_word >> 24);
    _hash := ((_hash * _multiplier) & _mask) # ((_word * _multiplier) & _mask);
  END LOOP;
  IF _length % 4 > 0 THEN
    FOR _i IN 0 .. _length % 4 - 1 LOOP
      _hash := _hash # (get_byte(_key, _length - _length % 4 + _i) << (8 * _i));
    END LOOP;
    _hash := (_hash * _multiplier) & _mask;
  END IF;
  _hash := ((_hash # (_hash >> 13)) * _multiplier) & _mask;
  RETURN (_hash # (_hash >> 15)) & 2147483647;
END
$$;
