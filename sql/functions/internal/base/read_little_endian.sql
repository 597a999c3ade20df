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
