-- show_queues: lists work queues for the console and the CLI.
--
-- Arguments: as show_groups().
-- Returns:   as show_groups(), and the sums of queue_backlog() over the queue's topics, also as job_counts().
-- Tables:    as show_groups(), queue_backlog() and queue_policy().
CREATE OR REPLACE FUNCTION pgcursus_internal.show_queues(
  _names text[], _hidden text, _search text, _by_name boolean, _skip int, _max_count int)
RETURNS TABLE (
  "group" text, members bigint, topics json, waiting bigint, in_flight bigint, delayed bigint, scheduled bigint,
  dead_letters bigint, has_more_dead_letters boolean, states json, is_paused boolean, is_ordered boolean,
  oldest_unread_at timestamptz, oldest_waiting_at timestamptz, total bigint)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT g."group", g.members, g.topics, b.available, b.running, b.delayed, b.scheduled, b.dead_letters, b.has_more,
         job_counts(b.scheduled, b.waiting, b.running, b.retrying), p.is_paused, p.is_ordered,
         g.oldest_unread_at, b.oldest_waiting_at, g.total
    FROM show_groups(_names, _hidden, _search, _by_name, _skip, _max_count, 'share') WITH ORDINALITY g
   CROSS JOIN LATERAL (
      SELECT coalesce(sum(t.scheduled), 0)::bigint AS scheduled, coalesce(sum(t.waiting), 0)::bigint AS waiting,
             coalesce(sum(t.running), 0)::bigint AS running, coalesce(sum(t.retrying), 0)::bigint AS retrying,
             coalesce(sum(t.available), 0)::bigint AS available, coalesce(sum(t.delayed), 0)::bigint AS delayed,
             coalesce(sum(t.dead_letters), 0)::bigint AS dead_letters, coalesce(bool_or(t.has_more_dead_letters), false) AS has_more,
             min(t.oldest_waiting_at) AS oldest_waiting_at
        FROM queue_backlog(g."group") t) b
   CROSS JOIN LATERAL queue_policy(g."group") p
   ORDER BY g.ordinality
$$;
