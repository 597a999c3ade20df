-- list_buckets: the names of all key-value buckets, by their bytes.
--
-- Arguments: none.
-- Returns:   a row each.
-- Errors:    none.
-- Tables:    kv_buckets (read).
CREATE OR REPLACE FUNCTION pgcursus.list_buckets()
RETURNS SETOF text
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
  SELECT b.name FROM kv_buckets b ORDER BY b.name
$$;
