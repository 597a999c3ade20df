-- render_protobuf_well_known: returns the JSON text of a well-known type other than Any (protobuf.dev, "ProtoJSON Format").
--
-- Arguments: _form  from the message's header; _fields  the message, decoded like any other.
-- Returns:   NULL if the value is out of range.
CREATE OR REPLACE FUNCTION pgcursus_internal.render_protobuf_well_known(_form text, _fields jsonb)
RETURNS text
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _seconds CONSTANT bigint := (_fields -> 'seconds')::bigint;
  _nanos   CONSTANT bigint := (_fields -> 'nanos')::bigint;
BEGIN
  CASE _form
    WHEN 'wrapper' THEN  -- at most one field is present
      RETURN coalesce(jsonb_path_query_first(_fields, 'strict $.*')::text, 'null');
    WHEN 'timestamp' THEN
      RETURN '"' || format_timestamp(_seconds, _nanos) || 'Z"';
    WHEN 'duration' THEN
      IF _seconds NOT BETWEEN -315576000000 AND 315576000000 OR abs(_nanos) > 999999999 OR _seconds::numeric * _nanos < 0 THEN
        RETURN NULL;
      END IF;
      RETURN format('"%s%s%ss"', CASE WHEN least(_seconds, _nanos) < 0 THEN '-' END, abs(_seconds), format_fraction(abs(_nanos)));
    WHEN 'field_mask' THEN
      RETURN to_json(array_to_string(ARRAY(SELECT jsonb_array_elements_text(_fields -> 'paths')), ','))::text;
    ELSE
      RETURN render_decimal(decode(_fields ->> 'value', 'base64'), (_fields -> 'scale')::int);
  END CASE;
END
$$;
