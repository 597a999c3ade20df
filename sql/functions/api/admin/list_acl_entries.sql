-- list_acl_entries: lists all ACL entries in key order.
--
-- Example:   SELECT * FROM pgcursus.list_acl_entries();
-- Tables:    acl_entries (read).
--
-- Brokers cache the result and reload it on an `acls` notification.
CREATE OR REPLACE FUNCTION pgcursus.list_acl_entries()
RETURNS TABLE (
  resource_type text, resource_name text, pattern_type text, principal text, host text, operation text,
  permission text)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT a.resource_type, a.resource_name, a.pattern_type, a.principal, a.host, a.operation, a.permission
    FROM acl_entries a
   ORDER BY a.resource_type COLLATE "C", a.resource_name, a.pattern_type COLLATE "C", a.principal, a.host,
            a.operation COLLATE "C", a.permission COLLATE "C"
$$;
