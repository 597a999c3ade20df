-- keep_elements: filters an array by a boolean mask of the same length.
--
-- Arguments: _values, _keep.
-- Returns:   the shorter array; NULL for NULL.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.keep_elements(_values anyarray, _keep boolean[])
RETURNS anyarray
LANGUAGE plpgsql IMMUTABLE STRICT PARALLEL SAFE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  RETURN (SELECT array_agg(e.value ORDER BY e.n) FROM unnest(_values) WITH ORDINALITY AS e (value, n) WHERE _keep[e.n]);
END
$$;
