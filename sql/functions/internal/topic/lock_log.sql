-- lock_log: locks all partitions of a log, in lock order, until the transaction ends.
--
-- Arguments: _log_id, _partition_count.
-- Returns:   nothing.
-- Errors:    lock_not_available after the transaction's lock_timeout.
-- Tables:    none.
--
-- An append that waited for one of these locks sees this transaction's commit.
CREATE OR REPLACE FUNCTION pgcursus_internal.lock_log(_log_id bigint, _partition_count int)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  FOR _partition IN 0 .. _partition_count - 1 LOOP
    PERFORM pg_advisory_xact_lock(partition_lock_key(_log_id, _partition));
  END LOOP;
END
$$;
