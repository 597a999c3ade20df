-- groups_with_configs: the names of the groups that set any config, sorted.
--
-- Tables:    group_configs (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.groups_with_configs()
RETURNS SETOF text
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT c.group_name FROM group_configs c WHERE c.configs <> '{}' ORDER BY c.group_name
$$;
