-- lock_storage_guard: locks SQL sessions out of the storage tables until the transaction ends.
--
-- Arguments: none.
-- Returns:   whether the lock on batch_storage_guard was acquired. If not, call it again in a later transaction.
-- Errors:    none.
-- Tables:    batch_storage_guard (locked), housekeeping_progress (written).
--
-- SQL sessions keep their locks on the storage tables until they commit, so overlapping transactions never leave a
-- moment for TRUNCATE or for replacing newest_batches. Waiting for those locks directly would queue the brokers'
-- appends too. Waiting for the guard queues only SQL sessions that are about to use the tables, until the running ones
-- have ended.
--
-- That is useless while a long transaction holds the guard. So the first attempt is brief and records the holders, and
-- a later attempt waits only once all of them have ended. A wait that times out is not repeated for a minute. The
-- timeout is below the statement_timeout of the housekeeping connection.
CREATE OR REPLACE FUNCTION pgcursus_internal.lock_storage_guard()
RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET lock_timeout = '100ms'
AS $$
#print_strict_params off
DECLARE
  _now   CONSTANT timestamptz := clock_timestamp();
  _pass  housekeeping_progress;
  _waits boolean;
BEGIN
  SELECT p.* INTO STRICT _pass FROM housekeeping_progress p WHERE p.task = 'storage_tables';
  IF _pass.guard_holders && lock_holders('batch_storage_guard') THEN
    RETURN false;
  END IF;
  _waits := _pass.guard_holders IS NOT NULL
            AND (_pass.guard_timed_out_at BETWEEN _now - interval '1 minute' AND _now) IS NOT TRUE;
  IF _waits THEN
    SET LOCAL lock_timeout = '8s';
  END IF;
  LOCK TABLE batch_storage_guard IN ACCESS EXCLUSIVE MODE;
  UPDATE housekeeping_progress p SET guard_holders = NULL WHERE p.task = 'storage_tables' AND p.guard_holders IS NOT NULL;
  RETURN true;
EXCEPTION WHEN lock_not_available OR deadlock_detected THEN
  UPDATE housekeeping_progress p
     SET guard_holders = lock_holders('batch_storage_guard'),
         guard_timed_out_at = CASE WHEN _waits THEN clock_timestamp() ELSE p.guard_timed_out_at END
   WHERE p.task = 'storage_tables';
  RETURN false;
END
$$;
