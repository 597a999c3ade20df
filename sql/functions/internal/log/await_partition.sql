-- await_partition: waits until a partition is free and locks it for the session.
--
-- Arguments: _log_id, _partition.
-- Returns:   whether it was free at once.
-- Errors:    lock_not_available after lock_timeout.
-- Tables:    none.
--
-- The node sends what has arrived meanwhile when this has answered; that transaction begins with
-- keep_partition(). Who waits in the line of the lock gets it in turn, however many want it. Should the
-- node be frozen or cut off just then, PostgreSQL ends the session after two seconds, and with it the lock.
CREATE OR REPLACE FUNCTION pgcursus.await_partition(_log_id bigint, _partition int)
RETURNS boolean
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus, pg_catalog, pg_temp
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
