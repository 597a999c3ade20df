-- Conversions of bytes, arrays and times.
--
-- Problem
--   Record headers, packed records, Avro and Protobuf contain binary integers that PostgreSQL has no functions to read.
--   Values from clients can also be too long for an index, or too large for date arithmetic.
--
-- Design
--   int_at(), read_little_endian(), read_varint() and decode_zigzag() read integers. short_key() and utf8_prefix()
--   shorten byte strings. array_of() and keep_elements() build and filter the column arrays of a batch. unix_ms() and
--   bounded_interval() convert between milliseconds and PostgreSQL's types.
--
-- Invariants
--   * All functions are IMMUTABLE and read no table.
--   * int_at() counts positions from 1, like substr(). read_little_endian() and read_varint() count from 0, like
--     get_byte().
--   * A key that short_key() has shortened has exactly 1,000 bytes, and an unchanged key has fewer, so the two forms
--     never collide.

-- int_at: the big-endian 32-bit integer that starts at a position, counted from 1. The reverse of int4send().
CREATE OR REPLACE FUNCTION pgcursus_internal.int_at(_bytes bytea, _position int)
RETURNS int
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
  SELECT get_byte(_bytes, _position - 1) << 24 | (get_byte(_bytes, _position) << 16) | (get_byte(_bytes, _position + 1) << 8)
         | get_byte(_bytes, _position + 2)
$$;

-- read_little_endian: reads an unsigned 32-bit or a signed 64-bit integer.
--
-- Arguments: _at  its offset in _data, from 0; _size  4 or 8 bytes.
-- Errors:    2202E at the end of the data.
CREATE OR REPLACE FUNCTION pgcursus_internal.read_little_endian(_data bytea, _at int, _size int)
RETURNS bigint
LANGUAGE sql IMMUTABLE
AS $$
  SELECT get_byte(_data, _at) | (get_byte(_data, _at + 1) * 256) | (get_byte(_data, _at + 2) * 65536)
         | (get_byte(_data, _at + 3)::bigint << 24)
         | CASE _size WHEN 4 THEN 0
           ELSE (get_byte(_data, _at + 4) | (get_byte(_data, _at + 5) * 256) | (get_byte(_data, _at + 6) * 65536)
                 | (get_byte(_data, _at + 7) << 24))::bigint << 32 END
$$;

-- read_varint: reads a base-128 integer of up to 64 bits, as Avro and Protobuf encode it.
--
-- Arguments: _at  its offset in _data, from 0.
-- Returns:   bits, in two's complement, and the offset after it.
-- Errors:    22P03 if it is too long; 2202E at the end of the data.
CREATE OR REPLACE FUNCTION pgcursus_internal.read_varint(_data bytea, _at int, OUT bits bigint, OUT next_at int)
LANGUAGE plpgsql IMMUTABLE
AS $$
BEGIN
  bits := 0::bigint;
  FOR _i IN 0..9 LOOP
    bits := bits | ((get_byte(_data, _at + _i) & 127)::bigint << (7 * _i));
    IF get_byte(_data, _at + _i) < 128 THEN
      next_at := _at + _i + 1;
      RETURN;
    END IF;
  END LOOP;
  RAISE invalid_binary_representation USING MESSAGE = 'an integer is longer than 10 bytes';
END
$$;

-- decode_zigzag: maps 0, 1, 2, 3, ... to 0, -1, 1, -2, ..., treating _bits as unsigned.
CREATE OR REPLACE FUNCTION pgcursus_internal.decode_zigzag(_bits bigint)
RETURNS bigint
LANGUAGE sql IMMUTABLE
AS $$
  SELECT ((_bits >> 1) & 9223372036854775807) # -(_bits & 1)
$$;

-- short_key: shortens a key so that it fits in an index.
--
-- Arguments: _key  an aggregate's key or an event id, of any length.
-- Returns:   the key itself if below 1,000 bytes; else its prefix and SHA-256, 1,000 bytes in all, so the two forms
--            cannot collide.
-- Errors:    none.
-- Tables:    none.
--
-- Not declared STRICT, which would prevent inlining and make PostgreSQL parse the body in every calling query.
CREATE OR REPLACE FUNCTION pgcursus_internal.short_key(_key bytea)
RETURNS bytea
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
  SELECT CASE WHEN octet_length(_key) < 1000 THEN _key
              ELSE substr(_key, 1, 968) || sha256(_key) END
$$;

-- utf8_prefix: returns at most the first _max_bytes of a value that may be very large, and reads no more of it.
--
-- The cut does not split a UTF-8 character, which would make text look like binary data.
CREATE OR REPLACE FUNCTION pgcursus_internal.utf8_prefix(_bytes bytea, _max_bytes int)
RETURNS bytea
LANGUAGE plpgsql IMMUTABLE STRICT
AS $$
DECLARE
  _head   CONSTANT bytea := substr(_bytes, 1, _max_bytes + 1);
  _length int := _max_bytes;
BEGIN
  IF octet_length(_head) > _max_bytes THEN
    WHILE _length > _max_bytes - 3 AND get_byte(_head, _length) & 192 = 128 LOOP  -- a continuation byte
      _length := _length - 1;
    END LOOP;
  END IF;
  RETURN substr(_head, 1, _length);
END
$$;

-- array_of: returns an array with one element, or NULL for NULL: an optional column of a batch with one record.
CREATE OR REPLACE FUNCTION pgcursus_internal.array_of(_value anyelement)
RETURNS anyarray
LANGUAGE sql IMMUTABLE
AS $$
  SELECT CASE WHEN _value IS NOT NULL THEN ARRAY[_value] END
$$;

-- keep_elements: filters an array by a boolean mask of the same length.
--
-- Arguments: _values, _keep.
-- Returns:   the shorter array; NULL for NULL.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.keep_elements(_values anyarray, _keep boolean[])
RETURNS anyarray
LANGUAGE plpgsql IMMUTABLE STRICT PARALLEL SAFE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  RETURN (SELECT array_agg(e.value) FROM (SELECT unnest(_values), unnest(_keep)) AS e (value, is_kept) WHERE e.is_kept);
END
$$;

-- unix_ms: converts a timestamp to Unix milliseconds.
CREATE OR REPLACE FUNCTION pgcursus_internal.unix_ms(_at timestamptz)
RETURNS bigint
LANGUAGE sql STABLE PARALLEL SAFE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT floor(extract(epoch FROM _at) * 1000)::bigint
$$;

-- bounded_interval: a config's milliseconds as an interval that can be added to or subtracted from any real time.
--
-- Arguments: _ms  not negative; NULL: no limit.
-- Returns:   the interval, at most a century. A century stands for "never".
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.bounded_interval(_ms bigint)
RETURNS interval
LANGUAGE sql IMMUTABLE
AS $$
  SELECT least(_ms, 3155760000000) * interval '1 millisecond'
$$;

-- step_duration: how long a step of housekeeping continues. Producers may be waiting for its locks.
CREATE OR REPLACE FUNCTION pgcursus_internal.step_duration()
RETURNS interval
LANGUAGE sql IMMUTABLE
RETURN interval '20 ms';

-- counted: returns a number with a noun in the singular or the plural.
CREATE OR REPLACE FUNCTION pgcursus_internal.counted(_count bigint, _noun text)
RETURNS text
LANGUAGE sql IMMUTABLE
AS $$
  SELECT _count::text || ' ' || _noun || CASE WHEN _count = 1 THEN '' ELSE 's' END
$$;
