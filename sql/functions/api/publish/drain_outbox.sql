-- drain_outbox: relays all published records that are due to the log when no broker is running. See also maintain().
--
-- Arguments: none.
-- Returns:   nothing. It commits after each step to keep locks short, and warns about dropped or rejected records.
-- Example:   CALL pgcursus.drain_outbox();
-- Errors:    invalid_transaction_termination if called inside a transaction block; as relay_outbox_records().
-- Tables:    as deliver_due_records(), relay_outbox_records() and relay_held_records().
CREATE OR REPLACE PROCEDURE pgcursus.drain_outbox()
LANGUAGE plpgsql
AS $$
DECLARE
  _more       boolean := true;  -- relay_outbox_records() has more to move
  _step       pgcursus_internal.relay_result[];
  _result     pgcursus_internal.relay_result;
  _held       pgcursus_internal.relay_result;  -- the last result of relay_held_records()
  _first_busy pgcursus_internal.relay_result;  -- the first partition that stayed held
BEGIN
  PERFORM pgcursus_internal.check_outbox_delay();
  COMMIT;
  WHILE (pgcursus_internal.deliver_due_records()).record_count OPERATOR(pg_catalog.>) 0 LOOP
    COMMIT;
  END LOOP;
  COMMIT;
  LOOP
    IF _more THEN
      _step := ARRAY(SELECT d FROM pgcursus_internal.relay_outbox_records() d);
      _more := coalesce(_step[1].more, false);
    ELSE
      _step := ARRAY(SELECT d FROM pgcursus_internal.relay_held_records(coalesce(_held.log_id, 0), coalesce(_held.partition, 0)) d);
      EXIT WHEN _step[1] IS NULL;
      _held := _step[1];
    END IF;
    COMMIT;
    FOREACH _result IN ARRAY _step LOOP
      IF _result.dropped_count OPERATOR(pg_catalog.>) 0 THEN
        RAISE WARNING 'dropped % published records: topic "%" was truncated or deleted', _result.dropped_count, _result.topic;
      ELSIF _result.duplicate_count OPERATOR(pg_catalog.>) 0 THEN
        RAISE NOTICE 'dropped % published records with duplicate idempotency keys', _result.duplicate_count;
      ELSIF _result.rejection IS NOT NULL THEN
        RAISE WARNING 'published records for partition % of topic "%" remain in the outbox: %',
          _result.partition, _result.topic, _result.rejection;
      END IF;
    END LOOP;
    IF _held.is_held THEN
      EXIT WHEN (_held.log_id, _held.partition) OPERATOR(pg_catalog.=) (_first_busy.log_id, _first_busy.partition);
      _first_busy := coalesce(_first_busy, _held);
    ELSIF (_held.log_id, _held.partition) OPERATOR(pg_catalog.=) (_first_busy.log_id, _first_busy.partition) THEN
      _first_busy := NULL;
    END IF;
  END LOOP;
END
$$;
