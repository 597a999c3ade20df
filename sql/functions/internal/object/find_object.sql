-- find_object: returns the ID, size, content type and creation time of an object.
--
-- Errors:    store_not_found, object_not_found.
-- Tables:    object_stores, object_versions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.find_object(
  _store text, _name text, OUT object_id bigint, OUT byte_count bigint, OUT content_type text, OUT created_at timestamptz)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _store_id bigint := store_named(_store);
BEGIN
  SELECT v.object_id, v.byte_count, v.content_type, v.touched_at
    INTO find_object.object_id, find_object.byte_count, find_object.content_type, find_object.created_at
    FROM object_versions v
   WHERE v.store_id = _store_id AND v.name = _name AND v.state = 'current';
  IF NOT FOUND THEN
    PERFORM raise_error('object_not_found', jsonb_build_object('object', _name));
  END IF;
END
$$;
