-- group_topic_policies: lists the topics that groups consume, with their policies, in bytewise order of the groups.
--
-- Arguments: _groups  NULL: all groups.
-- Returns:   read_acl, write_acl  comma separated.
-- Tables:    group_definitions, topic_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.group_topic_policies(_groups text[])
RETURNS TABLE (group_name text, topic text, auth_policy text, read_acl text, write_acl text)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT g.name, t.name, t.auth_policy, array_to_string(t.read_acl, ','), array_to_string(t.write_acl, ',')
    FROM (SELECT d.name, d.topics FROM group_definitions d WHERE d.registered AND d.name = ANY (_groups)
          UNION ALL
          SELECT d.name, d.topics FROM group_definitions d WHERE d.registered AND _groups IS NULL) g
    JOIN topic_definitions t ON t.name = ANY (g.topics)
   ORDER BY g.name COLLATE "C"
$$;
