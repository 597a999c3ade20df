-- watch_start: returns a bucket's ID and last revision, where a new watch starts.
--
-- Errors:    bucket_not_found.
-- Tables:    kv_buckets, kv_entries (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.watch_start(_bucket text, OUT bucket_id bigint, OUT revision bigint)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  bucket_id := (bucket_named(_bucket)).bucket_id;
  revision := coalesce((SELECT t.revision FROM kv_tail(watch_start.bucket_id) t), 0);
END
$$;
