-- show_queue_configs: returns the rows of the view queue_configs.
--
-- Arguments: _ticket  from caller_ticket().
-- Tables:    group_definitions, group_configs (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.show_queue_configs(_ticket text)
RETURNS TABLE (
  "group" text, max_attempts int, lease interval, backoff interval, max_backoff interval, max_hold interval,
  ordered boolean, paused boolean)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT n.name, p.max_attempts, p.lease_ms * interval '1 millisecond', p.backoff_ms * interval '1 millisecond',
         justify_hours(p.max_backoff_ms * interval '1 millisecond'), justify_hours(p.max_hold_ms * interval '1 millisecond'),
         p.is_ordered, p.is_paused
    FROM (SELECT g.name FROM group_definitions g WHERE g.registered AND g.selector = 'queue'
           UNION
          SELECT c.group_name
            FROM group_configs c
           WHERE EXISTS (SELECT FROM jsonb_object_keys(c.configs) AS k (name) WHERE k.name LIKE 'share.%')) n
   CROSS JOIN LATERAL queue_policy(n.name) p
   WHERE find_denial(verified_caller(_ticket), 'describe_group', 'group', n.name) IS NULL
$$;
