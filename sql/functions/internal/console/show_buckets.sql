-- show_buckets: lists the buckets for the console, in bytewise order.
--
-- Returns:   revision, changed_at  of the last change; 0 and NULL if there is none.
-- Tables:    kv_buckets, kv_entries (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.show_buckets()
RETURNS TABLE (
  bucket text, max_history int, max_value_bytes int, ttl_ms bigint, created_at timestamptz, revision bigint,
  changed_at timestamptz)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT b.name, b.max_history, b.max_value_bytes, (extract(epoch FROM b.ttl) * 1000)::bigint, b.created_at,
         coalesce(t.revision, 0), t.created_at
    FROM kv_buckets b
    LEFT JOIN LATERAL kv_tail(b.bucket_id) t ON true
   ORDER BY b.name
$$;
