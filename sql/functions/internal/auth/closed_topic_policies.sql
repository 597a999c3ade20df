-- closed_topic_policies: lists the topics whose auth_policy is not open, in bytewise order.
--
-- Returns:   the columns of group_topic_policies(), with the topic in place of the group.
-- Tables:    topic_definitions (read).
--
-- Brokers use it to authorize the subjects TOPIC-key and TOPIC-value.
CREATE OR REPLACE FUNCTION pgcursus_internal.closed_topic_policies()
RETURNS TABLE (sort_key text, topic text, auth_policy text, read_acl text, write_acl text)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT t.name, t.name, t.auth_policy, array_to_string(t.read_acl, ','), array_to_string(t.write_acl, ',')
    FROM topic_definitions t
   WHERE t.auth_policy <> 'open'
   ORDER BY t.name COLLATE "C"
$$;
