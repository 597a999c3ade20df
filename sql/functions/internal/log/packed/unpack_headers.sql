-- unpack_headers: converts the headers of a packed record to the values that a row of arrays has for it.
--
-- Arguments: _data  the records; _at  the offset of the record's header count, from 0.
-- Returns:   headers, as header_block() encodes them, and the fields that cursus-* headers set. The last valid value
--            counts, as in the broker's record_header_to_field().
CREATE OR REPLACE FUNCTION pgcursus_internal.unpack_headers(
  _data bytea, _at int,
  OUT headers bytea, OUT event_type text, OUT schema_version bigint, OUT aggregate_version bigint, OUT metadata text)
LANGUAGE plpgsql IMMUTABLE STRICT PARALLEL SAFE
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
