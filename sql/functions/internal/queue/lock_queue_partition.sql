-- lock_queue_partition: locks a queue's state in one partition until the transaction ends.
--
-- Arguments: _timeout_ms  how long to wait for another transaction; _may_be_new  false if the caller has seen a position.
-- Returns:   false if the lock is busy.
-- Tables:    queue_positions (read).
--
-- The lock of partition -1 covers all partitions in which the queue has no position yet, so that starting a queue takes
-- one entry of PostgreSQL's lock table. The caller holds lock_queue().
CREATE OR REPLACE FUNCTION pgcursus_internal.lock_queue_partition(
  _group_id bigint, _log_id bigint, _partition int, _timeout_ms int, _may_be_new boolean)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  IF _may_be_new THEN
    _may_be_new := NOT EXISTS (SELECT FROM queue_position(_group_id, _log_id, _partition));
  END IF;
  IF _may_be_new THEN
    IF NOT pg_try_advisory_xact_lock(consumer_lock_key(_group_id, _log_id, -1)) THEN
      IF NOT await_queue_lock(_group_id, _log_id, -1, _timeout_ms) THEN
        RETURN false;
      END IF;
    END IF;
    IF NOT EXISTS (SELECT FROM queue_position(_group_id, _log_id, _partition)) THEN  -- the previous holder may have set it
      RETURN true;
    END IF;
  END IF;
  IF pg_try_advisory_xact_lock(consumer_lock_key(_group_id, _log_id, _partition)) THEN
    RETURN true;
  ELSIF _timeout_ms <= 0 THEN
    RETURN false;  -- saves the subtransaction
  END IF;
  RETURN await_queue_lock(_group_id, _log_id, _partition, _timeout_ms);
END
$$;
