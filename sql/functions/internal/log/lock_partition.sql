-- lock_partition: locks a partition for an append until the transaction ends.
--
-- Arguments: _log_id, _partition.
-- Returns:   true: locked; false: another transaction has it, and this session does not wait; NULL for NULL.
-- Errors:    lock_not_available after the transaction's lock_timeout, where it waits.
-- Tables:    none.
--
-- Ordinary sessions wait. A node's session appends to many partitions in one transaction, and a wait for one
-- of them would hold up all others. It has set pgcursus.busy_partition to 'none'. Then a partition that is
-- taken is passed by, and is noted there for the rest of the transaction: were it free a moment later, the
-- next record would get in before the one that was passed by. A node appends partition by partition, so one
-- note is enough. It does wait for published records that are being moved (outlast_drain()).
--
-- Without SET and of one expression, so that PL/pgSQL evaluates it in place.
CREATE OR REPLACE FUNCTION pgcursus.lock_partition(_log_id bigint, _partition int)
RETURNS boolean
LANGUAGE sql VOLATILE
AS $$
  SELECT CASE coalesce(current_setting('pgcursus.busy_partition', true), '')
           WHEN '' THEN pg_advisory_xact_lock(pgcursus.partition_lock_key(_log_id, _partition)) IS NOT NULL
           WHEN pgcursus.partition_lock_key(_log_id, _partition)::text THEN false
           ELSE pg_try_advisory_xact_lock(pgcursus.partition_lock_key(_log_id, _partition))
                OR pgcursus.outlast_drain(pgcursus.partition_lock_key(_log_id, _partition))
                OR set_config('pgcursus.busy_partition',
                              pgcursus.partition_lock_key(_log_id, _partition)::text, true) IS NULL
         END
$$;
