-- lock_transaction: keeps a transaction from ending until records have been appended to it.
--
-- Arguments: _transactional_id;
--            _log_id, _partition  where the records are to go;
--            _alone               others may not append to it meanwhile either.
-- Returns:   true: locked; false: somebody else is changing it, and this session does not wait.
-- Errors:    lock_not_available after the transaction's lock_timeout, where it waits.
-- Tables:    none.
--
-- A node's session waits for nobody, and passes by whatever follows for the partition too: lock_partition.sql. This lock
-- comes before the partition's, as everywhere.
--
-- Without SET and of one expression, so that PL/pgSQL evaluates it in place.
CREATE OR REPLACE FUNCTION pgcursus.lock_transaction(
  _transactional_id text, _log_id bigint, _partition int, _alone boolean)
RETURNS boolean
LANGUAGE sql VOLATILE
AS $$
  SELECT CASE WHEN coalesce(current_setting('pgcursus.busy_partition', true), '') = '' THEN
                CASE WHEN _alone THEN pg_advisory_xact_lock(pgcursus.transaction_lock_key(_transactional_id))
                     ELSE pg_advisory_xact_lock_shared(pgcursus.transaction_lock_key(_transactional_id))
                END IS NOT NULL
              ELSE CASE WHEN _alone THEN pg_try_advisory_xact_lock(pgcursus.transaction_lock_key(_transactional_id))
                        ELSE pg_try_advisory_xact_lock_shared(pgcursus.transaction_lock_key(_transactional_id))
                   END
                   OR set_config('pgcursus.busy_partition',
                                 pgcursus.partition_lock_key(_log_id, _partition)::text, true) IS NULL
         END
$$;
