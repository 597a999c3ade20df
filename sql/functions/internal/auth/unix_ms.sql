-- unix_ms: a time as clients count it.
--
-- Arguments: _at.
-- Returns:   milliseconds after 1970.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus.unix_ms(_at timestamptz)
RETURNS bigint
LANGUAGE sql IMMUTABLE PARALLEL SAFE
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
  SELECT floor(extract(epoch FROM _at) * 1000)::bigint
$$;
