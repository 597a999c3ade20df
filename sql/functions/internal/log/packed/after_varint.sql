-- after_varint: the next_at of read_varint(), without a function call for one or two bytes. PostgreSQL inlines it.
CREATE OR REPLACE FUNCTION pgcursus_internal.after_varint(_data bytea, _at int)
RETURNS int
LANGUAGE sql IMMUTABLE
AS $$
  SELECT CASE WHEN get_byte(_data, _at) < 128 THEN _at + 1
              WHEN get_byte(_data, _at + 1) < 128 THEN _at + 2
              ELSE (pgcursus_internal.read_varint(_data, _at)).next_at END
$$;
