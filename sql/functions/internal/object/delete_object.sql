-- delete_object: marks an object as deleted. Housekeeping removes its chunks.
--
-- Errors:    store_not_found, object_not_found.
-- Tables:    object_stores (read), object_versions (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.delete_object(_store text, _name text)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _store_id bigint := store_named(_store);
BEGIN
  UPDATE object_versions v
     SET state = 'replaced', touched_at = clock_timestamp()
   WHERE v.store_id = _store_id AND v.name = _name AND v.state = 'current';
  IF NOT FOUND THEN
    PERFORM raise_error('object_not_found', jsonb_build_object('object', _name));
  END IF;
END
$$;
