-- version: returns the version of pgcursus that installed the schema.
--
-- Arguments: none.
-- Returns:   MAJOR.MINOR.PATCH.
-- Example:   SELECT pgcursus.version();
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus.version()
RETURNS text
LANGUAGE sql STABLE PARALLEL SAFE
AS $$
  SELECT '0.4.0';  -- written by tools/copy-version
$$;
