-- list_objects: lists the objects of a store, ordered bytewise by name.
--
-- Errors:    store_not_found.
-- Tables:    object_stores, object_versions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.list_objects(_store text)
RETURNS TABLE (name text, byte_count bigint, content_type text, created_at timestamptz)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _store_id bigint := store_named(_store);
BEGIN
  RETURN QUERY
  SELECT v.name, v.byte_count, v.content_type, v.touched_at
    FROM object_versions v
   WHERE v.store_id = _store_id AND v.state = 'current'
   ORDER BY v.name;
END
$$;
