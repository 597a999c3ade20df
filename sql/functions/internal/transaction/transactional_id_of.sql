-- transactional_id_of: the transactional id of a transaction.
--
-- Arguments: _transaction_id.
-- Returns:   its transactional id; NULL when it is not known.
-- Errors:    none.
-- Tables:    transaction_states (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.transactional_id_of(_transaction_id bigint)
RETURNS text
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT t.transactional_id FROM transaction_states t WHERE t.transaction_id = _transaction_id
$$;
