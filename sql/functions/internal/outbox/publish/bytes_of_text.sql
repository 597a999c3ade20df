-- bytes_of_text: the overload of bytes_of() that encodes text as UTF-8.
CREATE OR REPLACE FUNCTION pgcursus_internal.bytes_of(_value text)
RETURNS bytea
LANGUAGE sql STABLE
AS $$
  SELECT pg_catalog.convert_to(_value, 'UTF8')
$$;
