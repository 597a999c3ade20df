-- show_group: describes a consumer group for the console and the CLI; no row if it does not exist.
--
-- Returns:   partition_details  a JSON array of the group's rows in group_lag; member_list  likewise for members.
-- Tables:    as the views groups, group_lag and members (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.show_group(_group text)
RETURNS TABLE (
  "group" text, type text, state text, protocol_type text, assignor text, generation bigint, selector text,
  selector_text text, topics json, last_rebalance timestamptz, registered_at timestamptz, partition_details json,
  member_list json)
LANGUAGE sql STABLE SECURITY DEFINER ROWS 1
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT g."group", g.type, g.state, g.protocol_type, g.assignor, g.generation, g.selector, g.selector_text,
         to_json(g.topics), g.last_rebalance, g.registered_at,
         (SELECT coalesce(json_agg(to_jsonb(l) - 'group' ORDER BY l.topic, l.partition), '[]')
            FROM every_group_lag l
           WHERE l."group" = _group),
         (SELECT coalesce(json_agg(to_jsonb(m) - 'group' ORDER BY m.member COLLATE "C"), '[]')
            FROM every_member m
           WHERE m."group" = _group)
    FROM every_group g
   WHERE g."group" = _group
$$;
