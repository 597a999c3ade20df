-- remote_work_due: tells a broker, without writing, whether to call begin_transfer() or begin_deletions().
--
-- Errors:    none.
-- Tables:    cleaner_states, remote_objects (read), and as deletion_horizon().
CREATE OR REPLACE FUNCTION pgcursus_internal.remote_work_due(OUT has_transfers boolean, OUT has_deletions boolean)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  has_transfers := EXISTS (SELECT FROM cleaner_states u WHERE u.transfer_at <= now());
  has_deletions := EXISTS (SELECT FROM remote_objects o
                            WHERE o.retired_at <= (SELECT deletion_horizon()) AND (o.deleting_until > now()) IS NOT TRUE);
END
$$;
