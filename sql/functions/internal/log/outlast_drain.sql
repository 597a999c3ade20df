-- outlast_drain: gets a partition that published records are being moved to.
--
-- Arguments: _key  of partition_lock_key().
-- Returns:   whether the calling transaction has the partition now.
-- Errors:    none.
-- Tables:    none.
--
-- Moving takes some milliseconds, and waits for nobody. To stand in line for the partition would take the node longer,
-- so it tries again meanwhile. Nothing else is worth that: an application may keep a partition for minutes.
CREATE OR REPLACE FUNCTION pgcursus.outlast_drain(_key bigint)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  FOR _attempt IN 1 .. 20 LOOP
    IF pg_try_advisory_lock_shared(1885823843, 5) THEN  -- nothing is being moved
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
