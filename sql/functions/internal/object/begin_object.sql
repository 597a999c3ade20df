-- begin_object: starts an upload, which is invisible until finish_object(), and returns its object ID.
--
-- Errors:    store_not_found; object_rejected, with a reason.
-- Tables:    object_stores (read), object_versions (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.begin_object(_store text, _name text, _content_type text)
RETURNS bigint
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _store_id  bigint := store_named(_store);
  _object_id bigint;
BEGIN
  IF coalesce(octet_length(_name), 0) NOT BETWEEN 1 AND 1000 THEN
    PERFORM raise_error('object_rejected', jsonb_build_object('reason', 'object name must have 1 to 1000 bytes'));
  END IF;
  INSERT INTO object_versions (store_id, name, content_type) VALUES (_store_id, _name, _content_type)
  RETURNING object_id INTO _object_id;
  RETURN _object_id;
END
$$;
