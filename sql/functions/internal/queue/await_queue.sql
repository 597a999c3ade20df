-- await_queue: waits until nobody else is taking records of a partition for a queue, but not for long.
--
-- Arguments: _group_id, _log_id, _partition; _patience_ms  0: not at all.
-- Returns:   whether the caller has the partition now, until its transaction ends.
-- Errors:    none.
-- Tables:    none.
--
-- Who waits in the line of the lock gets it in turn, however many want it. Somebody who took records in a transaction
-- that stays open must not hold up the others for as long.
CREATE OR REPLACE FUNCTION pgcursus.await_queue(_group_id bigint, _log_id bigint, _partition int, _patience_ms int)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _before text := current_setting('lock_timeout');
BEGIN
  IF _patience_ms <= 0 THEN
    RETURN false;
  END IF;
  PERFORM set_config('lock_timeout', _patience_ms::text, true);
  PERFORM pg_advisory_xact_lock(consumer_lock_key(_group_id, _log_id, _partition));
  PERFORM set_config('lock_timeout', _before, true);
  RETURN true;
EXCEPTION WHEN lock_not_available THEN
  RETURN false;  -- and with the subtransaction the setting has gone back
END
$$;
