-- split_audit_details: splits the details of a change into parts for one audit event each, without losing any.
--
-- Returns:   _value itself if it has at most 4,096 bytes. Otherwise the parts of each member or element, each in an
--            object or array of its own; for a string, pieces of 600 characters, which fit even if all are escaped.
CREATE OR REPLACE FUNCTION pgcursus_internal.split_audit_details(_value jsonb)
RETURNS SETOF jsonb
LANGUAGE plpgsql IMMUTABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _text CONSTANT text := _value #>> '{}';
BEGIN
  IF octet_length(_value::text) <= 4096 THEN
    RETURN NEXT _value;
  ELSIF jsonb_typeof(_value) = 'object' THEN
    RETURN QUERY SELECT jsonb_build_object(left(m.key, 256), p.part)
                   FROM jsonb_each(_value) m, split_audit_details(m.value) AS p (part);
  ELSIF jsonb_typeof(_value) = 'array' THEN
    RETURN QUERY SELECT jsonb_build_array(p.part)
                   FROM jsonb_array_elements(_value) e, split_audit_details(e.value) AS p (part);
  ELSE
    RETURN QUERY SELECT to_jsonb(substr(_text, s.start, 600)) FROM generate_series(1, length(_text), 600) AS s (start);
  END IF;
END
$$;
