-- source_batch_bytes: the size of keys and payloads at which a source connector's batch ends.
CREATE OR REPLACE FUNCTION pgcursus_internal.source_batch_bytes()
RETURNS int
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
  SELECT 16 * 1024 * 1024
$$;
