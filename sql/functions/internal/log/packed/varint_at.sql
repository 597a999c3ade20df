-- varint_at: the bits of read_varint(), without a function call for one or two bytes. PostgreSQL inlines it.
CREATE OR REPLACE FUNCTION pgcursus_internal.varint_at(_data bytea, _at int)
RETURNS int
LANGUAGE sql IMMUTABLE
AS $$
  SELECT CASE WHEN get_byte(_data, _at) < 128 THEN get_byte(_data, _at)
              WHEN get_byte(_data, _at + 1) < 128 THEN get_byte(_data, _at) - 128 + get_byte(_data, _at + 1) * 128
              ELSE (pgcursus_internal.read_varint(_data, _at)).bits::int END
$$;
