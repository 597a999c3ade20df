-- Decoding packed records in SQL.
--
-- Problem
--   A packed topic stores records in Kafka's format, compressed as the producer sent them. SQL clients still need to
--   read those records, and PostgreSQL has no SQL function that decompresses them.
--
-- Design
--   The view record_rows calls unpack_arrays(), which returns the values that a row of arrays would have. They come from
--   unpack_records(), which uses decompress_lz4(), an lz4 decoder in PL/pgSQL, and unpack_headers(). For gzip, snappy and
--   zstd it returns records without content, and a reader that would return one calls fail_unsupported_codec().
--
--   SQL never rewrites packed bytes. It removes leading records by raising packed_skip, and skip_timestamps() adjusts
--   the timestamps. See docs/internals/architecture.md#packed-topics.
--
-- Invariants
--   * unpack_records() returns one row for each remaining record, whatever the codec, so offsets and counts are right
--     even without content.
--   * Timestamps come from the columns timestamps and timestamp_starts, never from the packed bytes.
--   * unpack_headers() derives the same fields from cursus-* headers as record_header_to_field() in the broker.

-- unpack_arrays: returns the records of unpack_records() as the arrays of one row.
--
-- SECURITY DEFINER and granted to readers because the public views call it. With the aggregates in the view, every read
-- would pay for starting them, even without a packed row.
CREATE OR REPLACE FUNCTION pgcursus_internal.unpack_arrays(
  _packed bytea, _compression smallint, _packed_skip int, _record_count int, _timestamps bigint[], _timestamp_starts int[])
RETURNS pgcursus_internal.unpacked_arrays
LANGUAGE plpgsql IMMUTABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
AS $$
BEGIN
  RETURN (SELECT ROW(array_agg(u.payload), array_agg(u.key), array_agg(u.unix_ms), array_agg(u.event_type), array_agg(u.schema_version),
                     array_agg(u.aggregate_version), array_agg(u.metadata), array_agg(u.headers), min(u.unsupported_codec))::unpacked_arrays
            FROM unpack_records(_packed, _compression, _packed_skip, _record_count, _timestamps, _timestamp_starts) u);
END
$$;

-- unpack_records: decodes a packed row of record_batches (Kafka documentation, "Message Format", "Record").
--
-- Arguments: the columns with the same names.
-- Returns:   the records that have not been removed, numbered from 1, with the elements that a row of arrays would have.
--            If the codec is neither none nor lz4, a record has only n, unix_ms and unsupported_codec.
-- Errors:    data_corrupted or 2202E if the data is malformed.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.unpack_records(
  _packed bytea, _compression smallint, _packed_skip int, _record_count int, _timestamps bigint[], _timestamp_starts int[])
RETURNS TABLE (
  n int, payload bytea, key bytea, unix_ms bigint, event_type text, schema_version bigint, aggregate_version bigint,
  metadata text, headers bytea, unsupported_codec smallint)
LANGUAGE plpgsql IMMUTABLE ROWS 10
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

-- fail_unsupported_codec: reports that a query has reached a packed record that SQL cannot decompress.
--
-- Arguments: _codec  record_rows.unsupported_codec.
-- Returns:   never. The result type lets a query call it in a condition.
-- Errors:    feature_not_supported.
--
-- A plan counts the COST for every record, although the function is called at most once.
CREATE OR REPLACE FUNCTION pgcursus_internal.fail_unsupported_codec(_topic text, _partition int, _offset bigint, _codec smallint)
RETURNS boolean
LANGUAGE plpgsql STABLE PARALLEL SAFE SECURITY DEFINER COST 1
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
AS $$
BEGIN
  RAISE EXCEPTION USING ERRCODE = 'feature_not_supported',
    MESSAGE = format('cannot read offset %s of partition %s of packed topic "%s" in SQL, because it is compressed with %s',
                     _offset, _partition, _topic, CASE _codec WHEN 1 THEN 'gzip' WHEN 2 THEN 'snappy' ELSE 'zstd' END),
    HINT = 'Set compression.type=lz4 on the topic, so that SQL can read all new records. Read older ones through a broker.';
END
$$;

-- skip_timestamps: removes the first records from the timestamp runs of a packed row.
--
-- Arguments: _timestamps, _starts  the columns timestamps and timestamp_starts of record_batches, or NULL;
--            _count  the number of records to remove; at least one must remain.
-- Returns:   the new values of the two columns.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.skip_timestamps(
  _timestamps bigint[], _starts int[], _count int, OUT timestamps bigint[], OUT starts int[])
LANGUAGE sql IMMUTABLE
AS $$
  SELECT array_agg(r.unix_ms ORDER BY r.n), array_agg(greatest(r.start - _count, 0) ORDER BY r.n)
    FROM unnest(_timestamps, _starts) WITH ORDINALITY AS r (unix_ms, start, n)
   WHERE r.n >= width_bucket(_count, _starts)
$$;

-- decompress_lz4 (private): decompresses an lz4 frame ("LZ4 Frame Format Description", "LZ4 Block Format Description").
--
-- Arguments: _frame  not TOASTed. The broker has verified its checksums, and that it needs no dictionary.
-- Errors:    data_corrupted or 2202E if it is malformed.
--
-- Appending to a bytea copies it, so the output is collected in short pieces.
CREATE OR REPLACE FUNCTION pgcursus_internal.decompress_lz4(_frame bytea)
RETURNS bytea
LANGUAGE plpgsql IMMUTABLE STRICT PARALLEL SAFE
AS $$
DECLARE
  _flags     CONSTANT int := get_byte(_frame, 4);
  _at        int := 7 + (_flags & 8);  -- after the header, which may have a content size of 8 bytes
  _pieces    bytea[] := ARRAY[]::bytea[];
  _window    bytea := bytea '';  -- the end of _pieces, as far back as a match can reach
  _piece     bytea := bytea '';  -- the output after _pieces
  _size      bigint;
  _block_end int;
  _token     int;
  _count     int;
  _distance  int;
  _match     bytea;
BEGIN
  LOOP
    _size := read_little_endian(_frame, _at, 4);
    EXIT WHEN _size = 0;
    _at := _at + 4;
    _block_end := _at + (_size & 2147483647)::int;
    IF _size > 2147483647 THEN  -- the block is not compressed
      _piece := _piece || substr(_frame, _at + 1, _block_end - _at);
      _at := _block_end;
    END IF;

    -- Each sequence has literals, and then a match unless it is the last of its block.
    WHILE _at < _block_end LOOP
      _token := get_byte(_frame, _at);
      _count := _token >> 4;
      IF _count = 15 THEN
        LOOP
          _at := _at + 1;
          _count := _count + get_byte(_frame, _at);
          EXIT WHEN get_byte(_frame, _at) < 255;
        END LOOP;
      END IF;
      _piece := _piece || substr(_frame, _at + 2, _count);
      _at := _at + _count + 3;  -- after the token, the literals and the distance
      EXIT WHEN _at > _block_end;

      _distance := get_byte(_frame, _at - 2) + get_byte(_frame, _at - 1) * 256;
      _count := (_token & 15) + 4;
      IF _count = 19 THEN
        LOOP
          _count := _count + get_byte(_frame, _at);
          _at := _at + 1;
          EXIT WHEN get_byte(_frame, _at - 1) < 255;
        END LOOP;
      END IF;
      _match := CASE WHEN _distance <= length(_piece) THEN substr(_piece, length(_piece) - _distance + 1, _count)
                     ELSE substr(_window, length(_window) + length(_piece) - _distance + 1, _count) END;
      IF length(_match) < _count THEN  -- it continues in _piece, or repeats itself
        IF _distance = 0 THEN  -- the format forbids it, but liblz4 yields zeros, so the broker has accepted the frame
          _match := decode('00', 'hex');
        ELSIF _distance > length(_window) + length(_piece) THEN
          RAISE data_corrupted USING MESSAGE = format('invalid match distance %s in lz4 frame', _distance);
        ELSIF _distance > length(_piece) THEN
          _match := _match || _piece;
        END IF;
        WHILE length(_match) < _count LOOP
          _match := _match || _match;
        END LOOP;
        _match := substr(_match, 1, _count);
      END IF;
      _piece := _piece || _match;
      IF length(_piece) > 4096 THEN
        _pieces := array_append(_pieces, _piece);
        _window := substr(_window || _piece, length(_window) + length(_piece) - 65535);
        _piece := bytea '';
      END IF;
    END LOOP;
    IF length(_piece) > 4096 THEN  -- blocks need not have a match
      _pieces := array_append(_pieces, _piece);
      _window := substr(_window || _piece, length(_window) + length(_piece) - 65535);
      _piece := bytea '';
    END IF;
    _at := _block_end + (_flags & 16) / 4;  -- a block may have a checksum of 4 bytes
  END LOOP;
  RETURN (SELECT string_agg(p, '') FROM unnest(array_append(_pieces, _piece)) p);
END
$$;

-- after_varint (private): the next_at of read_varint(), without a function call for one or two bytes. PostgreSQL inlines it.
CREATE OR REPLACE FUNCTION pgcursus_internal.after_varint(_data bytea, _at int)
RETURNS int
LANGUAGE sql IMMUTABLE
AS $$
  SELECT CASE WHEN get_byte(_data, _at) < 128 THEN _at + 1
              WHEN get_byte(_data, _at + 1) < 128 THEN _at + 2
              ELSE (pgcursus_internal.read_varint(_data, _at)).next_at END
$$;

-- varint_at (private): the bits of read_varint(), without a function call for one or two bytes. PostgreSQL inlines it.
CREATE OR REPLACE FUNCTION pgcursus_internal.varint_at(_data bytea, _at int)
RETURNS int
LANGUAGE sql IMMUTABLE
AS $$
  SELECT CASE WHEN get_byte(_data, _at) < 128 THEN get_byte(_data, _at)
              WHEN get_byte(_data, _at + 1) < 128 THEN get_byte(_data, _at) - 128 + get_byte(_data, _at + 1) * 128
              ELSE (pgcursus_internal.read_varint(_data, _at)).bits::int END
$$;

-- unpack_headers (private): converts the headers of a packed record to the values that a row of arrays has for it.
--
-- Arguments: _data  the records; _at  the offset of the record's header count, from 0.
-- Returns:   headers, as header_block() encodes them, and the fields that cursus-* headers set. The last valid value
--            counts, as in the broker's record_header_to_field().
CREATE OR REPLACE FUNCTION pgcursus_internal.unpack_headers(
  _data bytea, _at int,
  OUT headers bytea, OUT event_type text, OUT schema_version bigint, OUT aggregate_version bigint, OUT metadata text)
LANGUAGE plpgsql IMMUTABLE STRICT
AS $$
DECLARE
  _count  CONSTANT int := varint_at(_data, _at) >> 1;
  _parts  bytea[] := ARRAY[int4send(_count)];
  _size   int;  -- in zigzag encoding: twice the length, or 1 for NULL
  _key    bytea;
  _value  bytea;
  _text   text;
  _number numeric;
BEGIN
  IF decodable_headers(_parts[1]) <> _parts[1] THEN
    headers := decodable_headers(_parts[1]);
    RETURN;
  END IF;
  _at := after_varint(_data, _at);
  FOR _ IN 1 .. _count LOOP
    _size := varint_at(_data, _at);
    _key := substr(_data, after_varint(_data, _at) + 1, _size >> 1);
    _at := after_varint(_data, _at) + (_size >> 1);
    _size := varint_at(_data, _at);
    _value := CASE WHEN _size <> 1 THEN substr(_data, after_varint(_data, _at) + 1, _size >> 1) END;
    _at := after_varint(_data, _at) + (_size >> 1);
    _parts := array_append(_parts, int4send(length(_key)) || _key || coalesce(int4send(length(_value)) || _value, int4send(-1)));

    CONTINUE WHEN substr(_key, 1, 7) <> 'cursus-';
    _text := nullif(text_of(_value), '');
    _number := CASE WHEN _text ~ '^0*[1-9][0-9]{0,18}$' THEN _text::numeric END;
    IF _key = 'cursus-event-type' THEN
      event_type := coalesce(_text, event_type);
    ELSIF _key = 'cursus-metadata' THEN
      metadata := coalesce(_text, metadata);
    ELSIF _key = 'cursus-schema-version' AND _number <= 4294967295 THEN
      schema_version := _number::bigint;
    ELSIF _key = 'cursus-aggregate-version' AND _number <= 9223372036854775807 THEN
      aggregate_version := _number::bigint;
    END IF;
  END LOOP;
  headers := (SELECT string_agg(p, '') FROM unnest(_parts) p WHERE _count > 0);
END
$$;
