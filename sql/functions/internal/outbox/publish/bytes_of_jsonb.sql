-- bytes_of_jsonb: the overload of bytes_of() for jsonb, whose text depends on no setting and needs no conversion.
CREATE OR REPLACE FUNCTION pgcursus_internal.bytes_of(_value jsonb)
RETURNS bytea
LANGUAGE sql STABLE
AS $$
  SELECT pg_catalog.convert_to(_value OPERATOR(pg_catalog.#>>) '{}', 'UTF8')
$$;
