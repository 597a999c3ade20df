-- lock_transaction: locks a transaction so that it cannot end while records are appended to it.
--
-- Arguments: _transactional_id; _log_id, _partition  the target of the append; _exclusive  lock exclusively.
-- Returns:   true: locked; false: another session holds the lock and this one does not wait.
-- Errors:    lock_not_available after lock_timeout, in a session that waits.
-- Tables:    none.
--
-- A broker's append connection does not wait. If the lock is busy, it also skips later appends to the partition; see
-- lock_partition(). This lock precedes the partition lock in the lock order.
--
-- A single expression without a SET clause, so that PostgreSQL inlines it.
CREATE OR REPLACE FUNCTION pgcursus_internal.lock_transaction(
  _transactional_id text, _log_id bigint, _partition int, _exclusive boolean)
RETURNS boolean
LANGUAGE sql VOLATILE
AS $$
  SELECT CASE WHEN coalesce(current_setting('pgcursus.busy_partition', true), '') = '' THEN
                CASE WHEN _exclusive THEN pg_advisory_xact_lock(pgcursus_internal.transaction_lock_key(_transactional_id))
                     ELSE pg_advisory_xact_lock_shared(pgcursus_internal.transaction_lock_key(_transactional_id))
                END IS NOT NULL
              WHEN CASE WHEN _exclusive THEN pg_try_advisory_xact_lock(pgcursus_internal.transaction_lock_key(_transactional_id))
                        ELSE pg_try_advisory_xact_lock_shared(pgcursus_internal.transaction_lock_key(_transactional_id))
                   END THEN true
              ELSE set_config('pgcursus.busy_partition',
                              pgcursus_internal.partition_lock_key(_log_id, _partition)::text, true) IS NULL
         END
$$;
