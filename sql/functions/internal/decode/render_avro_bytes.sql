-- render_avro_bytes: returns the JSON text of an Avro bytes or fixed value, applying its logical type.
--
-- Arguments: _node  the value's type, as in decode_avro().
CREATE OR REPLACE FUNCTION pgcursus_internal.render_avro_bytes(_node jsonb, _bytes bytea)
RETURNS text
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN coalesce(
    CASE _node ->> 'logical'
      WHEN 'decimal' THEN render_decimal(_bytes, (_node -> 'scale')::int)
      WHEN 'uuid' THEN '"' || encode(_bytes, 'hex')::uuid::text || '"'
      WHEN 'duration' THEN format('{"months":%s,"days":%s,"milliseconds":%s}', read_little_endian(_bytes, 0, 4),
                                  read_little_endian(_bytes, 4, 4), read_little_endian(_bytes, 8, 4))
    END,
    render_bytes(_bytes));
END
$$;
