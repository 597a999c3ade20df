-- group_stats: describes groups by name, for metrics.
--
-- Returns:   assigned  the number of partitions that have a member;
--            waiting, in_flight, delayed, dead_letters, has_more_dead_letters  the totals of queue_backlog(); NULL unless
--                      the group is a queue;
--            total     the number of groups without the limit.
-- Tables:    as the views groups and members, and as queue_backlog() (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.group_stats(_max_count int)
RETURNS TABLE (
  "group" text, type text, state text, members bigint, assigned bigint, waiting bigint, in_flight bigint,
  delayed bigint, dead_letters bigint, has_more_dead_letters boolean, total bigint)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT g."group", g.type, g.state, g.members,
         (SELECT count(DISTINCT (p.topic, p.partition))
            FROM group_definitions d, live_members(d.group_id) m, member_partitions(d, m) p
           WHERE d.name = g."group"),
         b.*, (SELECT count(*) FROM every_group)
    FROM (SELECT a."group", a.type, a.state, a.members FROM every_group a ORDER BY a."group" LIMIT _max_count) g
   CROSS JOIN LATERAL (
      SELECT sum(t.available)::bigint, sum(t.running)::bigint, sum(t.delayed)::bigint, sum(t.dead_letters)::bigint,
             bool_or(t.has_more_dead_letters)
        FROM queue_backlog(g."group") t
       WHERE g.type = 'share') b
   ORDER BY g."group"
$$;
