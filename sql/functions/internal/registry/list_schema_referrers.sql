-- list_schema_referrers: lists the IDs of the schemas that reference a subject version (-1: the latest).
--
-- Errors:    as find_schema().
-- Tables:    schema_references, subject_versions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.list_schema_referrers(_subject text, _version int, _with_deleted boolean)
RETURNS SETOF int
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT r.schema_id
    FROM find_schema(_subject, _version, NULL, _with_deleted) f
    JOIN schema_references r ON r.subject = _subject AND r.version = f.version
    JOIN subject_versions v ON v.schema_id = r.schema_id AND (_with_deleted OR NOT v.is_deleted)
   GROUP BY r.schema_id
   ORDER BY r.schema_id
$$;
