-- begin_cross_transaction: begins a transaction whose writes wait in the database.
--
-- Arguments: _producer    what the client calls itself, or NULL;
--            _timeout_ms  until it can be committed no more.
-- Returns:   its id: 32 hexadecimal digits that nobody can guess.
-- Errors:    none.
-- Tables:    cross_transactions (written).
CREATE OR REPLACE FUNCTION pgcursus.begin_cross_transaction(_producer text, _timeout_ms bigint)
RETURNS text
LANGUAGE sql VOLATILE SECURITY DEFINER
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
  INSERT INTO cross_transactions (transaction_id, producer, deadline)
  VALUES (replace(gen_random_uuid()::text, '-', ''), _producer, clock_timestamp() + _timeout_ms * interval '1 millisecond')
  RETURNING transaction_id
$$;
