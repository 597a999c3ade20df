-- kv_get_as: implements kv_get() for the role that _ticket proves; see verified_caller().
CREATE OR REPLACE FUNCTION pgcursus_internal.kv_get_as(_ticket text, bucket text, key text)
RETURNS bytea
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _found pgcursus_internal.kv_buckets := bucket_for_role(verified_caller(_ticket), 'read_bucket', kv_get_as.bucket);
BEGIN
  RETURN (SELECT e.value FROM kv_entry(_found.bucket_id, _found.ttl, short_key(convert_to(kv_get_as.key, 'UTF8'))) e);
END
$$;
