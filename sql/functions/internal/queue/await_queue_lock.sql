-- await_queue_lock: waits up to _timeout_ms for a queue's lock on a partition; false on timeout.
--
-- The lock queue makes the wait fair. The timeout keeps a long transaction from blocking other workers.
CREATE OR REPLACE FUNCTION pgcursus_internal.await_queue_lock(_group_id bigint, _log_id bigint, _partition int, _timeout_ms int)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _before text := current_setting('lock_timeout');
BEGIN
  IF _timeout_ms <= 0 THEN
    RETURN false;
  END IF;
  PERFORM set_config('lock_timeout', _timeout_ms::text, true);
  PERFORM pg_advisory_xact_lock(consumer_lock_key(_group_id, _log_id, _partition));
  PERFORM set_config('lock_timeout', _before, true);
  RETURN true;
EXCEPTION WHEN lock_not_available THEN
  RETURN false;  -- the subtransaction's rollback restores lock_timeout
END
$$;
