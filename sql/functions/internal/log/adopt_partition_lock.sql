-- adopt_partition_lock: converts the session-level lock of await_partition() into a transaction-level lock.
--
-- Arguments: _log_id, _partition;
--            _wait_for_replicas  whether the commit waits for the synchronous standbys. The connections that wait for
--              locks append with either durability.
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.adopt_partition_lock(
  _log_id bigint, _partition int, _wait_for_replicas boolean)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  PERFORM pg_advisory_xact_lock(partition_lock_key(_log_id, _partition));
  PERFORM pg_advisory_unlock(partition_lock_key(_log_id, _partition));
  PERFORM set_config('idle_session_timeout', '0', false);
  IF NOT _wait_for_replicas THEN
    PERFORM set_config('synchronous_commit', 'local', true);
  END IF;
END
$$;
