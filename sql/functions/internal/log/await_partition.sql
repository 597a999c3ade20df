-- await_partition: waits for a partition's lock and acquires it at session level.
--
-- Arguments: _log_id, _partition.
-- Returns:   true if it did not have to wait.
-- Errors:    lock_not_available after lock_timeout.
-- Tables:    none.
--
-- The broker then sends its queued appends in a transaction that starts with adopt_partition_lock(). The lock queue is
-- fair, so waiters do not starve. If the broker hangs or is cut off in between, idle_session_timeout releases the lock.
CREATE OR REPLACE FUNCTION pgcursus_internal.await_partition(_log_id bigint, _partition int)
RETURNS boolean
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _was_free boolean := pg_try_advisory_lock(partition_lock_key(_log_id, _partition));
BEGIN
  IF NOT _was_free THEN
    PERFORM pg_advisory_lock(partition_lock_key(_log_id, _partition));
  END IF;
  PERFORM set_config('idle_session_timeout', '2000', false);
  RETURN _was_free;
END
$$;
