-- show_objects: returns a page of a store's objects for the console.
--
-- Arguments: _prefix, _after  NULL: no restriction.
-- Returns:   objects  a JSON array, ordered bytewise by name;
--            next     the _after of the next page; NULL on the last one.
-- Errors:    store_not_found.
-- Tables:    object_stores, object_versions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.show_objects(
  _store text, _prefix text, _after text, _limit int, OUT objects json, OUT next text)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
SET plan_cache_mode = force_custom_plan  -- so that the prefix becomes an index range
AS $$
#print_strict_params off
DECLARE
  _store_id CONSTANT bigint := store_named(_store);
BEGIN
  SELECT coalesce(json_agg(json_build_object(
           'name', o.name, 'bytes', o.byte_count, 'content_type', o.content_type, 'created_at', o.touched_at)
           ORDER BY o.n) FILTER (WHERE o.n <= _limit), '[]'),
         CASE WHEN count(*) > _limit THEN max(o.name) FILTER (WHERE o.n = _limit) END
    INTO objects, next
    FROM (SELECT v.name, v.byte_count, v.content_type, v.touched_at, row_number() OVER (ORDER BY v.name) AS n
            FROM object_versions v
           WHERE v.store_id = _store_id AND v.state = 'current'
             AND v.name > coalesce(_after, '') AND starts_with(v.name, coalesce(_prefix, ''))
           ORDER BY v.name
           LIMIT _limit + 1) o;
END
$$;
