-- group_generation: returns a group's generation; NULL if the group does not exist.
--
-- Tables:    group_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.group_generation(_group text)
RETURNS bigint
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT g.generation FROM group_definitions g WHERE g.name = _group AND g.registered
$$;
