-- spin_for_partition_lock: spins for a partition's lock while the outbox relay is appending.
--
-- Arguments: _key  from partition_lock_key().
-- Returns:   true if the lock was acquired.
-- Errors:    none.
-- Tables:    none.
--
-- The relay holds its locks for a few milliseconds and does not block, so retrying is faster than joining the lock
-- queue. Other holders are not waited for: an application may hold a partition for minutes.
CREATE OR REPLACE FUNCTION pgcursus_internal.spin_for_partition_lock(_key bigint)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  FOR _attempt IN 1 .. 20 LOOP
    IF pg_try_advisory_lock_shared(1885823843, 5) THEN  -- the relay is not running
      PERFORM pg_advisory_unlock_shared(1885823843, 5);
      RETURN pg_try_advisory_xact_lock(_key);
    END IF;
    PERFORM pg_sleep(0.001);
    IF pg_try_advisory_xact_lock(_key) THEN
      RETURN true;
    END IF;
  END LOOP;
  RETURN false;
END
$$;
