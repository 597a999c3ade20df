-- topic_configs: the configs that are set on topics.
--
-- Returns:   one row per config of each existing topic, or one with a NULL name if it has none, sorted by topic.
--            cleanup_policy is the policy in effect.
-- Tables:    topic_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.topic_configs(_topics text[])
RETURNS TABLE (topic text, name text, value text, cleanup_policy text)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  -- The largest values of retention_hours are stored as more milliseconds than Kafka's type holds.
  SELECT t.name, c.key, CASE c.key WHEN 'retention.ms' THEN t.retention_ms::text ELSE c.value END, t.cleanup_policy
    FROM topic_definitions t
    LEFT JOIN LATERAL jsonb_each_text(t.configs) c ON true
   WHERE t.name = ANY (_topics)
   ORDER BY t.name, c.key COLLATE "C"
$$;
