-- quota_config: returns whether quotas are enforced, and the default rates (NULL: unlimited).
--
-- Tables:    cluster_settings, client_quotas (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.quota_config()
RETURNS TABLE (is_enforced boolean, producer_byte_rate bigint, consumer_byte_rate bigint, request_rate bigint)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT s.enforces_quotas, q.producer_byte_rate, q.consumer_byte_rate, q.request_rate
    FROM cluster_settings s
    LEFT JOIN client_quotas q ON q.principal = '*' AND q.client_id = ''
$$;
