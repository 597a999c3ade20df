-- list_client_quotas: all that client_quotas says.
--
-- Arguments: none.
-- Returns:   a row a quota, in the order of its names.
-- Errors:    none.
-- Tables:    client_quotas (read).
--
-- A node keeps them in memory, and reads them again when it is told of news of `quotas`.
CREATE OR REPLACE FUNCTION pgcursus.list_client_quotas()
RETURNS TABLE (principal text, client_id text, producer_byte_rate bigint, consumer_byte_rate bigint)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
  SELECT q.principal, q.client_id, q.producer_byte_rate, q.consumer_byte_rate
    FROM client_quotas q
   ORDER BY q.principal, q.client_id
$$;
