-- list_client_quotas: lists all client quotas, ordered by principal and client ID.
--
-- Tables:    client_quotas (read).
--
-- Brokers cache the result and reload it on a `quotas` notification.
CREATE OR REPLACE FUNCTION pgcursus_internal.list_client_quotas()
RETURNS TABLE (principal text, client_id text, producer_byte_rate bigint, consumer_byte_rate bigint, request_rate bigint,
               max_groups bigint, max_group_members bigint, max_transactional_ids bigint, max_subjects bigint, max_topics bigint)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT q.principal, q.client_id, q.producer_byte_rate, q.consumer_byte_rate, q.request_rate,
         q.max_groups, q.max_group_members, q.max_transactional_ids, q.max_subjects, q.max_topics
    FROM client_quotas q
   ORDER BY q.principal, q.client_id
$$;
