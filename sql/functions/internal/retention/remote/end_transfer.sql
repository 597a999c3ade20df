-- end_transfer: ends the lease of a partition's transfer, and sets the time of the next attempt.
--
-- Arguments: _cleaner  from lock_cleaner_state();
--            _has_failed  true: back off, from a quarter of a second up to five minutes; false: forget earlier failures;
--              NULL: neither.
-- Returns:   the new state, for store_cleaner_state().
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.end_transfer(_cleaner pgcursus_internal.cleaner_states, _has_failed boolean)
RETURNS pgcursus_internal.cleaner_states
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  _cleaner.transfer_broker_id := NULL;
  _cleaner.transfer_began_at := NULL;
  _cleaner.transfer_until := NULL;
  IF _has_failed THEN
    _cleaner.transfer_until := clock_timestamp() + bounded_interval(least(250 << least(_cleaner.transfer_failures, 20), 300000));
    _cleaner.transfer_failures := _cleaner.transfer_failures + 1;
  ELSIF NOT _has_failed THEN
    _cleaner.transfer_failures := 0;
  END IF;
  _cleaner.transfer_at := coalesce(_cleaner.transfer_until, clock_timestamp());
  RETURN _cleaner;
END
$$;
