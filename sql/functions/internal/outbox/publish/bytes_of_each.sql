-- bytes_of_each: applies bytes_of() to each element of an array, in order.
CREATE OR REPLACE FUNCTION pgcursus_internal.bytes_of_each(_values anyarray)
RETURNS bytea[]
LANGUAGE plpgsql STABLE STRICT
SET debug_print_plan = off
AS $$
BEGIN
  -- In FROM, unnest() would expand composite values into columns.
  RETURN ARRAY(SELECT pgcursus_internal.bytes_of(v.value) FROM (SELECT pg_catalog.unnest(_values) AS value) v);
END
$$;
