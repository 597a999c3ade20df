-- bytes_of_json: the overload of bytes_of() for json, which preserves whitespace.
CREATE OR REPLACE FUNCTION pgcursus_internal.bytes_of(_value json)
RETURNS bytea
LANGUAGE sql STABLE
AS $$
  SELECT pg_catalog.convert_to(_value::pg_catalog.text, 'UTF8')
$$;
