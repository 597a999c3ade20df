-- backoff_end: returns available_at of a row as an element of backoff_ends; an empty range if the row has no backoff.
CREATE OR REPLACE FUNCTION pgcursus_internal.backoff_end(_available_at timestamptz)
RETURNS tstzrange
LANGUAGE sql IMMUTABLE
AS $$
  SELECT CASE WHEN _available_at > '-infinity' THEN tstzrange(_available_at, _available_at, '[]') ELSE 'empty' END
$$;
