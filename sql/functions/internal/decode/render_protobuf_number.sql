-- render_protobuf_number: returns the JSON text of a numeric, bool or enum field.
--
-- Arguments: _field  its entry in _description; _bits  the varint or fixed-width value.
-- Returns:   NULL for an undefined value of a proto2 enum, which counts as an unknown field.
CREATE OR REPLACE FUNCTION pgcursus_internal.render_protobuf_number(_description jsonb, _field jsonb, _bits bigint)
RETURNS text
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN CASE _field ->> 'kind'
    WHEN 'int64' THEN _bits::text
    WHEN 'int32' THEN (_bits << 32 >> 32)::text
    WHEN 'bool' THEN (_bits <> 0)::text
    WHEN 'double' THEN render_float(_bits, 8)
    WHEN 'float' THEN render_float(_bits, 4)
    WHEN 'enum' THEN coalesce((_description #> ARRAY['types', _field ->> 'type', (_bits << 32 >> 32)::text])::text,
                              CASE WHEN NOT _field ? 'closed' THEN (_bits << 32 >> 32)::text END)
    WHEN 'uint32' THEN (_bits & 4294967295)::text
    WHEN 'sint32' THEN decode_zigzag(_bits & 4294967295)::text
    WHEN 'sint64' THEN decode_zigzag(_bits)::text
    WHEN 'fixed32' THEN _bits::text
    WHEN 'sfixed32' THEN (_bits << 32 >> 32)::text
    WHEN 'sfixed64' THEN _bits::text
    ELSE (_bits + CASE WHEN _bits < 0 THEN 18446744073709551616 ELSE 0 END)::text  -- uint64, fixed64
  END;
END
$$;
