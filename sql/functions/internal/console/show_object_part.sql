-- show_object_part: returns up to eight chunks of an object, from any byte position, for the console.
--
-- Returns:   version  changes when the object is replaced; bytes  the size of the whole object.
-- Errors:    store_not_found, object_not_found.
-- Tables:    object_stores, object_versions, object_chunks (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.show_object_part(
  _store text, _name text, _position bigint, OUT version bigint, OUT bytes bigint, OUT base64 text)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _start bigint;  -- of the chunk that contains the position
  _data  pg_catalog.bytea;
BEGIN
  SELECT o.object_id, o.byte_count INTO version, bytes FROM find_object(_store, _name) o;
  IF _position < bytes THEN
    SELECT max(c.position) INTO _start FROM object_chunks c WHERE c.object_id = version AND c.position <= _position;
    SELECT substr(string_agg(r.data, '' ORDER BY r.n), (_position - _start)::int + 1) INTO _data
      FROM read_object(version, _start, 8) WITH ORDINALITY AS r (data, n);
  END IF;
  base64 := replace(encode(coalesce(_data, ''), 'base64'), E'\n', '');
END
$$;
