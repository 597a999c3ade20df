-- gateway_version: the transactions that last changed a gateway function and its schema.
--
-- Tables:    pg_proc, pg_namespace (read).
--
-- It is VOLATILE to get a new snapshot.
CREATE OR REPLACE FUNCTION pgcursus_internal.gateway_version(_gateway oid)
RETURNS xid[]
LANGUAGE sql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
  SELECT ARRAY[p.xmin, n.xmin] FROM pg_proc p JOIN pg_namespace n ON n.oid = p.pronamespace WHERE p.oid = _gateway
$$;
