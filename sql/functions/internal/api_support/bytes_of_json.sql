-- bytes_of_json: json as it was written, blanks and all; bytes_of.sql describes all forms.
CREATE OR REPLACE FUNCTION pgcursus.bytes_of(_value json)
RETURNS bytea
LANGUAGE sql STABLE
AS $$
  SELECT pg_catalog.convert_to(_value::pg_catalog.text, 'UTF8')
$$;
