-- read_object: returns up to _chunks chunks of an object, starting at a chunk's byte position.
--
-- Returns:   no rows once housekeeping has started to remove the object.
-- Tables:    object_versions, object_chunks (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.read_object(_object_id bigint, _position bigint, _chunks int)
RETURNS SETOF bytea
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT c.data
    FROM object_chunks c
   WHERE c.object_id = _object_id AND c.position >= _position
     AND EXISTS (SELECT FROM object_versions v WHERE v.object_id = _object_id AND v.state <> 'removing')
   ORDER BY c.position
   LIMIT _chunks
$$;
