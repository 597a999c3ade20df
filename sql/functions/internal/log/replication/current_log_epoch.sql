-- current_log_epoch: log_epoch() for brokers, which look it up after a notification.
--
-- Tables:    log_epochs (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.current_log_epoch()
RETURNS int
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT log_epoch()
$$;
