-- bytes_of_text: a text in UTF-8; bytes_of.sql describes all forms.
CREATE OR REPLACE FUNCTION pgcursus.bytes_of(_value text)
RETURNS bytea
LANGUAGE sql STABLE
AS $$
  SELECT pg_catalog.convert_to(_value, 'UTF8')
$$;
