-- remote_work_due: tells a broker, without writing, whether to call begin_upload() or begin_deletions().
--
-- Arguments: _delay_ms  as begin_deletions().
-- Errors:    none.
-- Tables:    cleaner_states, remote_objects (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.remote_work_due(_delay_ms bigint, OUT has_uploads boolean, OUT has_deletions boolean)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
BEGIN
  has_uploads := EXISTS (SELECT FROM cleaner_states u WHERE u.upload_at <= now());
  has_deletions := EXISTS (SELECT FROM remote_objects o
                            WHERE o.retired_at <= now() - bounded_interval(_delay_ms) AND (o.deleting_until > now()) IS NOT TRUE);
END
$$;
