-- list_groups: lists the names of the registered groups in bytewise order.
--
-- Tables:    group_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.list_groups()
RETURNS TABLE (name text)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT g.name FROM group_definitions g WHERE g.registered ORDER BY g.name
$$;
