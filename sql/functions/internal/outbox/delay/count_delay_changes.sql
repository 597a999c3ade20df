-- count_delay_changes: tells a broker's relay whether deliver_due_records() may have new work.
--
-- Arguments: _known  the previous result.
-- Returns:   a positive number that changes with every change of delayed records or schedules; 0 while the transaction of
--            one may be open. If two successive results are equal and positive, none has become visible in between.
-- Errors:    none.
-- Tables:    delayed_count_changes_id_seq, pg_locks (read).
--
-- It works as count_unnotified_writes() does, and runs no query while nothing changes.
CREATE OR REPLACE FUNCTION pgcursus_internal.count_delay_changes(_known bigint)
RETURNS bigint
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _count CONSTANT bigint := coalesce(pg_sequence_last_value('delayed_count_changes_id_seq'), 0) + 1;
BEGIN
  IF _count = _known THEN
    RETURN _count;
  END IF;
  RETURN CASE WHEN lock_holders('delayed_count_changes_id_seq') = '{}' THEN _count ELSE 0 END;
END
$$;
