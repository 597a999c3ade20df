-- describe_share_groups: lists the members of share groups, sorted; an empty group has one row without member_id.
--
-- Tables:    group_definitions, group_members (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.describe_share_groups(_groups text[])
RETURNS TABLE (name text, member_id text, rack_id text, client_id text, client_host text, topics text[],
               epoch bigint)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT g.name, m.member_id, m.rack_id, m.client_id, m.client_host, m.topics, g.generation
    FROM group_definitions g
    LEFT JOIN LATERAL live_members(g.group_id) m ON true
   WHERE g.registered AND g.selector = 'queue' AND g.name = ANY (_groups)
   ORDER BY g.name, m.member_id
$$;
