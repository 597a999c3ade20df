-- begin_srwv_transaction: begins an SRWV cross-topic transaction, whose writes are buffered until it commits.
--
-- Arguments: _producer  the client's name, or NULL; _timeout_ms  the time within which it must commit.
-- Returns:   its id: 32 random hexadecimal digits.
-- Errors:    as charge_principal().
-- Tables:    srwv_transactions (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.begin_srwv_transaction(_producer text, _timeout_ms bigint)
RETURNS text
LANGUAGE sql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  INSERT INTO srwv_transactions (transaction_id, producer, deadline, created_by)
  VALUES (replace(gen_random_uuid()::text, '-', ''), _producer, clock_timestamp() + _timeout_ms * interval '1 millisecond',
          charge_principal('max_transactional_ids', 'a cross-topic transaction'))
  RETURNING transaction_id
$$;
