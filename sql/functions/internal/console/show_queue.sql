-- show_queue: describes a work queue for the console and the CLI.
--
-- Returns:   topic_details  a JSON array of the rows of queue_backlog(), with job_counts() as states;
--            member_list    as in show_group();
--            policy         the retry policy, with durations in milliseconds.
-- Errors:    as existing_queue().
-- Tables:    as queue_backlog(), queue_policy() and the view members (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.show_queue(_group text)
RETURNS TABLE (
  "group" text, is_paused boolean, is_ordered boolean, topics json, topic_details json, member_list json, policy json)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT g.name, p.is_paused, p.is_ordered, to_json(g.topics),
         (SELECT coalesce(json_agg(b ORDER BY b.topic COLLATE "C"), '[]')
            FROM (SELECT t.topic, t.available AS waiting, t.running AS in_flight, t.delayed, t.scheduled, t.dead_letters,
                         t.has_more_dead_letters, t.held_since, t.oldest_waiting_at,
                         job_counts(t.scheduled, t.waiting, t.running, t.retrying) AS states
                    FROM queue_backlog(_group) t) b),
         (SELECT coalesce(json_agg(to_jsonb(m) - 'group' ORDER BY m.member COLLATE "C"), '[]')
            FROM every_member m
           WHERE m."group" = _group),
         json_build_object('max_attempts', p.max_attempts, 'lease_ms', p.lease_ms, 'backoff_ms', p.backoff_ms,
                           'max_backoff_ms', p.max_backoff_ms, 'max_hold_ms', p.max_hold_ms)
    FROM existing_queue(_group, NULL) g, queue_policy(_group) p
$$;
