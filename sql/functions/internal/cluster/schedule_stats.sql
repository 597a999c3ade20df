-- schedule_stats: returns the totals of all schedules, for metrics.
--
-- Returns:   total, failing, missed_runs; delay_seconds  the age of the oldest run that is due, or 0.
-- Tables:    schedule_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.schedule_stats(
  OUT total int, OUT failing int, OUT missed_runs bigint, OUT delay_seconds float8)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT count(*)::int, count(s.error)::int, coalesce(sum(s.missed_runs), 0)::bigint,
         greatest(extract(epoch FROM now() - min(s.next_run_at)), 0)::float8
    FROM schedule_definitions s
$$;
