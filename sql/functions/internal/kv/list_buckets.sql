-- list_buckets: lists the bucket names in bytewise order.
--
-- Tables:    kv_buckets (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.list_buckets()
RETURNS SETOF text
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT b.name FROM kv_buckets b ORDER BY b.name
$$;
