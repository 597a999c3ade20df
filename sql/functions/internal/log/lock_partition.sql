-- lock_partition: locks a partition for an append until the transaction ends.
--
-- Arguments: _log_id, _partition.
-- Returns:   true: locked; false: another transaction holds the lock and this session does not wait; NULL for NULL.
-- Errors:    lock_not_available after lock_timeout, in a session that waits.
-- Tables:    none.
--
-- SQL clients wait for the lock. A broker appends to many partitions in one transaction, where one wait would delay
-- them all, so it sets pgcursus.busy_partition to 'none'. A locked partition is then skipped and recorded in that
-- setting, so that a later record cannot overtake the skipped one if the lock becomes free. A broker appends partition
-- by partition, so one value is enough. It does wait briefly for the outbox relay (spin_for_partition_lock()).
--
-- A single expression without a SET clause, so that PostgreSQL inlines it.
CREATE OR REPLACE FUNCTION pgcursus_internal.lock_partition(_log_id bigint, _partition int)
RETURNS boolean
LANGUAGE sql VOLATILE
AS $$
  SELECT CASE coalesce(current_setting('pgcursus.busy_partition', true), '')
           WHEN '' THEN pg_advisory_xact_lock(pgcursus_internal.partition_lock_key(_log_id, _partition)) IS NOT NULL
           WHEN pgcursus_internal.partition_lock_key(_log_id, _partition)::text THEN false
           ELSE CASE WHEN pg_try_advisory_xact_lock(pgcursus_internal.partition_lock_key(_log_id, _partition)) THEN true
                     WHEN pgcursus_internal.spin_for_partition_lock(pgcursus_internal.partition_lock_key(_log_id, _partition)) THEN true
                     WHEN pgcursus_internal.partition_lock_key(_log_id, _partition) IS NOT NULL
                     THEN set_config('pgcursus.busy_partition',
                                     pgcursus_internal.partition_lock_key(_log_id, _partition)::text, true) IS NULL
                END
         END
$$;
