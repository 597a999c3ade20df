-- show_stores: lists the object stores for the console, in bytewise order.
--
-- Returns:   objects, bytes  NULL if the store has more than 1,000 objects, which bounds the work.
-- Tables:    object_stores, object_versions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.show_stores()
RETURNS TABLE (store text, created_at timestamptz, objects bigint, bytes bigint)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT s.name, s.created_at, t.objects, t.bytes
    FROM object_stores s
    LEFT JOIN LATERAL (
      SELECT count(*) AS objects, coalesce(sum(o.byte_count), 0)::bigint AS bytes
        FROM (SELECT v.byte_count FROM object_versions v WHERE v.store_id = s.store_id AND v.state = 'current' LIMIT 1001) o
    ) t ON t.objects <= 1000
   ORDER BY s.name
$$;
