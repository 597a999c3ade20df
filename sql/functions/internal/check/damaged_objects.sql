-- damaged_objects: finds the functions and views that were dropped or changed since they were installed.
--
-- Arguments: _compares_definitions  false: find only the missing ones.
-- Returns:   kind, name  as in schema_objects;
--            problem     missing; changed; unverified, for a view whose text another major version of PostgreSQL has recorded.
-- Tables:    schema_objects (read), and as catalog_objects().
CREATE OR REPLACE FUNCTION pgcursus_internal.damaged_objects(_compares_definitions boolean)
RETURNS TABLE (kind text, name text, problem text)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
SET enable_nestloop = off
AS $$
  SELECT o.kind, o.name,
         CASE WHEN c.name IS NULL THEN 'missing' WHEN o.kind = 'view' AND o.server_major <> c.server_major THEN 'unverified' ELSE 'changed' END
    FROM schema_objects o
    LEFT JOIN catalog_objects(_compares_definitions) c ON c.name = o.name
   WHERE c.name IS NULL OR c.checksum <> o.checksum
   ORDER BY o.name
$$;
