-- add_srwv_transaction_write: buffers a record in an SRWV cross-topic transaction.
--
-- Arguments: _transaction_id, _log_id, _partition, _key, _payload; _max_writes, _max_bytes  limits per transaction.
-- Returns:   state  as srwv_transaction_state(), or full if a limit is reached. The record was added only if it is
--              open;
--            writes  the number of buffered records.
-- Errors:    as srwv_transaction_state().
-- Tables:    srwv_transaction_writes (read, written), and as srwv_transaction_state().
CREATE OR REPLACE FUNCTION pgcursus_internal.add_srwv_transaction_write(
  _transaction_id text, _log_id bigint, _partition int, _key bytea, _payload bytea, _max_writes int, _max_bytes bigint,
  OUT state text, OUT writes int)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _byte_total bigint;
BEGIN
  state := srwv_transaction_state(_transaction_id);
  SELECT w.number, w.byte_total INTO writes, _byte_total
    FROM srwv_transaction_writes w
   WHERE w.transaction_id = _transaction_id
   ORDER BY w.number DESC
   LIMIT 1;
  writes := coalesce(writes, 0);
  _byte_total := coalesce(_byte_total, 0) + record_size(_key, _payload);
  IF state = 'open' AND (writes >= _max_writes OR _byte_total > _max_bytes) THEN
    state := 'full';
  ELSIF state = 'open' THEN
    PERFORM check_storage_limit();
    writes := writes + 1;
    INSERT INTO srwv_transaction_writes (transaction_id, number, log_id, partition, byte_total, key, payload)
    VALUES (_transaction_id, writes, _log_id, _partition, _byte_total, _key, _payload);
  END IF;
END
$$;
