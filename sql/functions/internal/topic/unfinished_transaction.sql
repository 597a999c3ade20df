-- unfinished_transaction: finds a transaction that blocks the removal of a log.
--
-- Arguments: _log_id.
-- Returns:   the transactional id of an open or prepared transaction with records or offsets in the log, or NULL.
-- Errors:    none.
-- Tables:    transaction_states, transaction_partitions, transaction_offsets (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.unfinished_transaction(_log_id bigint)
RETURNS text
LANGUAGE sql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT s.transactional_id
    FROM transaction_states s
   WHERE s.state IN ('open', 'prepare_commit', 'prepare_abort')
     AND (EXISTS (SELECT FROM transaction_partitions p
                   WHERE p.transaction_id = s.transaction_id AND p.log_id = _log_id)
          OR EXISTS (SELECT FROM transaction_offsets o
                      WHERE o.transaction_id = s.transaction_id AND o.log_id = _log_id))
   ORDER BY s.transaction_id
   LIMIT 1
$$;
