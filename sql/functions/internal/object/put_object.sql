-- put_object: stores a small object in one call and returns its creation time.
--
-- Errors:    as begin_object() and finish_object().
-- Tables:    as begin_object(), append_to_object() and finish_object().
CREATE OR REPLACE FUNCTION pgcursus_internal.put_object(_store text, _name text, _content_type text, _data bytea)
RETURNS timestamptz
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _object_id bigint := begin_object(_store, _name, _content_type);
BEGIN
  RETURN finish_object(_object_id, append_to_object(_object_id, 0, _data));
END
$$;
