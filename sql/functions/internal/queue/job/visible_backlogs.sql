-- visible_backlogs: as queue_backlog(), for the topics that the role that _ticket proves may consume in the group.
--
-- Returns:   the columns of the view queue_backlogs.
-- Tables:    topic_definitions (read), and as queue_backlog() and queue_policy().
CREATE OR REPLACE FUNCTION pgcursus_internal.visible_backlogs(_ticket text, _group text)
RETURNS TABLE (
  topic text, scheduled bigint, waiting bigint, running bigint, retrying bigint, dead_letters bigint,
  has_more_dead_letters boolean, oldest_waiting_at timestamptz, paused boolean)
LANGUAGE plpgsql STABLE SECURITY DEFINER ROWS 1
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _caller CONSTANT pgcursus_internal.sql_caller := verified_caller(_ticket);
BEGIN
  IF find_denial(_caller, 'consume', 'group', _group) IS NOT NULL THEN
    RETURN;
  END IF;
  RETURN QUERY
  SELECT b.topic, b.scheduled, b.waiting, b.running, b.retrying, CASE WHEN l.is_denied IS NOT TRUE THEN b.dead_letters END,
         CASE WHEN l.is_denied IS NOT TRUE THEN b.has_more_dead_letters END, b.oldest_waiting_at, p.is_paused
    FROM (SELECT q.* FROM queue_backlog(_group) q OFFSET 0) b  -- OFFSET 0 authorizes only the queue's topics
   CROSS JOIN queue_policy(_group) p
    LEFT JOIN LATERAL (
      SELECT find_denial(_caller, 'fetch', 'topic', t.name, t) IS NOT NULL AS is_denied
        FROM topic_definitions t
       WHERE t.name = dead_letter_topic_name(b.topic, '.dlq')
      OFFSET 0) l ON true
   WHERE find_denial(_caller, 'consume', 'topic', b.topic) IS NULL;
END
$$;
