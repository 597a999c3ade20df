-- object_parts_as: implements object_parts() for the role that _ticket proves; see verified_caller().
CREATE OR REPLACE FUNCTION pgcursus_internal.object_parts_as(_ticket text, store text, name text)
RETURNS TABLE ("position" bigint, data bytea)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _store pg_catalog.text := store_for_role(verified_caller(_ticket), 'read_store', object_parts_as.store);
BEGIN
  RETURN QUERY
  SELECT c.position, c.data
    FROM object_chunks c
   WHERE c.object_id = (SELECT v.object_id
                          FROM object_versions v
                         WHERE v.store_id = (SELECT s.store_id FROM object_stores s WHERE s.name = _store)
                           AND v.name = object_parts_as.name AND v.state = 'current')
   ORDER BY c.position;
END
$$;
