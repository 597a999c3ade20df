-- show_key_history: returns the newest retained entries of a key, newest first, for the console.
--
-- Returns:   value  the first 128 KiB; NULL for a delete.
-- Errors:    bucket_not_found.
-- Tables:    as entries_of_key().
CREATE OR REPLACE FUNCTION pgcursus_internal.show_key_history(_bucket text, _key text)
RETURNS TABLE (revision bigint, created_at timestamptz, operation text, bytes int, value json)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT e.revision, e.created_at, CASE e.operation WHEN kv_operation('put') THEN 'put' ELSE 'delete' END,
         CASE e.operation WHEN kv_operation('put') THEN octet_length(e.value) END,
         CASE e.operation WHEN kv_operation('put') THEN prefix_to_json(e.value, 131072) END
    FROM entries_of_key(_bucket, convert_to(_key, 'UTF8'), 4194304) e
   ORDER BY e.revision DESC
   LIMIT 100
$$;
