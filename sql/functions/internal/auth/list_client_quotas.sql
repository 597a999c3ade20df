-- list_client_quotas: lists all client quotas, ordered by principal and client ID.
--
-- Tables:    client_quotas (read).
--
-- Brokers cache the result and reload it on a `quotas` notification.
CREATE OR REPLACE FUNCTION pgcursus_internal.list_client_quotas()
RETURNS TABLE (principal text, client_id text, producer_byte_rate bigint, consumer_byte_rate bigint)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT q.principal, q.client_id, q.producer_byte_rate, q.consumer_byte_rate
    FROM client_quotas q
   ORDER BY q.principal, q.client_id
$$;
