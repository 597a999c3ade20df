-- visible_jobs: as unsettled_jobs(), or no rows unless the role that _ticket proves may consume the topic in the group.
--
-- Tables:    group_definitions, topic_definitions (read), and as unsettled_jobs().
--
-- In a select list, an SQL function returns its rows one at a time instead of storing them all first.
CREATE OR REPLACE FUNCTION pgcursus_internal.visible_jobs(_ticket text, _group text, _topic text, _part text)
RETURNS SETOF pgcursus_internal.unsettled_job
LANGUAGE sql STABLE SECURITY DEFINER ROWS 300
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT j.*
    FROM (SELECT g.group_id, t.log_id
            FROM verified_caller(_ticket) c, group_definitions g, topic_definitions t, batch_storage_guard
           WHERE g.name = _group AND g.registered AND g.selector = 'queue' AND t.name = _topic AND t.name = ANY (g.topics)
             AND coalesce(find_denial(c, 'consume', 'group', g.name), find_denial(c, 'consume', 'topic', t.name, t)) IS NULL
          OFFSET 0) q
   CROSS JOIN LATERAL unsettled_jobs(q.group_id, q.log_id, ARRAY[_part]) j
$$;
