-- schema_id_of_guid: returns the schema ID for a GUID, the lowest if imported schemas share it, or NULL.
--
-- Tables:    schema_texts (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.schema_id_of_guid(_guid text)
RETURNS int
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT min(t.schema_id) FROM schema_texts t WHERE t.guid = _guid
$$;
