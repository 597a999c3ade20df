-- bytes_of_each: bytes_of() for the elements of an array.
--
-- Arguments: _values  of any type.
-- Returns:   their bytes in their order; NULL for NULL.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus.bytes_of_each(_values anyarray)
RETURNS bytea[]
LANGUAGE plpgsql STABLE STRICT
AS $$
BEGIN
  -- In FROM, unnest() would take rows apart into their columns.
  RETURN ARRAY(SELECT pgcursus.bytes_of(v.value) FROM (SELECT pg_catalog.unnest(_values) AS value) v);
END
$$;
