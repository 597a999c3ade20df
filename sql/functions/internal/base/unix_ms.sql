-- unix_ms: converts a timestamp to Unix milliseconds.
CREATE OR REPLACE FUNCTION pgcursus_internal.unix_ms(_at timestamptz)
RETURNS bigint
LANGUAGE sql IMMUTABLE PARALLEL SAFE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT floor(extract(epoch FROM _at) * 1000)::bigint
$$;
