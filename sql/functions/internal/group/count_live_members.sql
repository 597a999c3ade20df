-- count_live_members: returns the number of a group's members that have not timed out.
--
-- Tables:    as live_members().
CREATE OR REPLACE FUNCTION pgcursus_internal.count_live_members(_group_id bigint)
RETURNS bigint
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT count(*) FROM live_members(_group_id)
$$;
