-- kv_history_as: implements kv_history() for the role that _ticket proves; see verified_caller().
CREATE OR REPLACE FUNCTION pgcursus_internal.kv_history_as(_ticket text, bucket text, key text)
RETURNS TABLE (revision bigint, operation text, value bytea, created_at timestamptz)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _found pgcursus_internal.kv_buckets := bucket_for_role(verified_caller(_ticket), 'read_bucket', kv_history_as.bucket);
BEGIN
  RETURN QUERY
  SELECT h.revision, CASE h.operation WHEN kv_operation('put') THEN 'put' ELSE 'delete' END, h.value, h.created_at
    FROM entries_of_key(_found.name, convert_to(kv_history_as.key, 'UTF8'), 9223372036854775807) h;
END
$$;
