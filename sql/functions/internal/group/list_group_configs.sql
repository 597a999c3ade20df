-- list_group_configs: returns all configs of the named groups, which need not exist, sorted by group and name.
--
-- Returns:   type  as in group_config_rules(); is_default  the group does not set the config.
-- Tables:    group_configs (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.list_group_configs(_groups text[])
RETURNS TABLE (group_name text, name text, value text, type text, is_default boolean)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT g.name, r.name,
         coalesce(c.configs ->> r.name,
                  CASE WHEN r.name = 'share.retry.backoff.max.ms'  -- its default depends on the backoff
                       THEN (SELECT p.max_backoff_ms::text FROM queue_policy(g.name) p) ELSE r.initial END),
         r.type, c.configs ->> r.name IS NULL
    FROM (SELECT DISTINCT unnest(_groups) COLLATE "C") AS g (name)
    LEFT JOIN group_configs c ON c.group_name = g.name
   CROSS JOIN group_config_rules() r
   ORDER BY g.name, r.name COLLATE "C"
$$;
