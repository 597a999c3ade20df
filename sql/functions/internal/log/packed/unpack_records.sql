-- unpack_records: decodes a packed row of record_batches (Kafka documentation, "Message Format", "Record").
--
-- Arguments: the columns with the same names.
-- Returns:   the records that have not been removed, numbered from 1, with the elements that a row of arrays would have.
--            If the codec is neither none nor lz4, a record has only n, unix_ms and unsupported_codec.
-- Errors:    data_corrupted or 2202E if the data is malformed.
-- Tables:    none.
--
-- SECURITY DEFINER and granted to readers because the public views call it.
CREATE OR REPLACE FUNCTION pgcursus_internal.unpack_records(
  _packed bytea, _compression smallint, _packed_skip int, _record_count int, _timestamps bigint[], _timestamp_starts int[])
RETURNS TABLE (
  n int, payload bytea, key bytea, unix_ms bigint, event_type text, schema_version bigint, aggregate_version bigint,
  metadata text, headers bytea, unsupported_codec smallint)
LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE SECURITY DEFINER ROWS 10
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
AS $$
DECLARE
  _data   pg_catalog.bytea;
  _next   int := 0;  -- the offset of the next record in _data
  _at     int;
  _size   int;       -- in zigzag encoding: twice the length, or 1 for NULL
  _fields pg_catalog.record;
BEGIN
  IF _compression NOT IN (0, 3) THEN
    unsupported_codec := _compression;
    FOR _n IN 1 .. _record_count LOOP
      n := _n;
      unix_ms := _timestamps[width_bucket(_n - 1, _timestamp_starts)];
      RETURN NEXT;
    END LOOP;
    RETURN;
  END IF;
  -- The concatenation fetches a TOASTed value once, instead of for every byte.
  _data := CASE _compression WHEN 3 THEN decompress_lz4(_packed || bytea '') ELSE _packed || bytea '' END;

  FOR _n IN 1 - coalesce(_packed_skip, 0) .. _record_count LOOP
    _at := after_varint(_data, _next);
    _next := _at + (varint_at(_data, _next) >> 1);
    CONTINUE WHEN _n < 1;
    n := _n;
    unix_ms := _timestamps[width_bucket(_n - 1, _timestamp_starts)];
    _at := after_varint(_data, _at + 1);  -- skips the attributes and the timestamp delta
    _at := after_varint(_data, _at);      -- and the offset delta
    _size := varint_at(_data, _at);
    _at := after_varint(_data, _at);
    key := CASE WHEN _size <> 1 THEN substr(_data, _at + 1, _size >> 1) END;
    _at := _at + (_size >> 1);
    _size := varint_at(_data, _at);
    _at := after_varint(_data, _at);
    payload := CASE WHEN _size <> 1 THEN substr(_data, _at + 1, _size >> 1) END;
    _at := _at + (_size >> 1);
    -- After a record with headers, this also resets the fields.
    IF get_byte(_data, _at) <> 0 OR headers IS NOT NULL THEN
      _fields := unpack_headers(_data, _at);
      headers := _fields.headers;
      event_type := _fields.event_type;
      schema_version := _fields.schema_version;
      aggregate_version := _fields.aggregate_version;
      metadata := _fields.metadata;
    END IF;
    RETURN NEXT;
  END LOOP;
END
$$;
