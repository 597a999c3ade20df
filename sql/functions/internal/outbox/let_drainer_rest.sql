-- let_drainer_rest: whether the node that moves published records looks by itself, or is told when there are any.
--
-- Arguments: _rest  true: it would like to be told.
-- Returns:   true when it will be told; false: it must go on looking.
-- Errors:    none.
-- Tables:    drainer_rests (written), staged_records (read).
--
-- Whoever publishes looks at drainer_rests after the insert, and whoever has inserted has a lock on the table until it
-- commits. So with drainer_rests set first, nobody is missed: neither who holds that lock now, nor who has committed
-- before it was looked for. Telling is NOTIFY, which PostgreSQL refuses in transactions that are to be prepared; where
-- there may be any, the node goes on looking.
CREATE OR REPLACE FUNCTION pgcursus.let_drainer_rest(_rest boolean)
RETURNS boolean
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _may_rest boolean := _rest AND current_setting('max_prepared_transactions') = '0';
BEGIN
  PERFORM set_config('synchronous_commit', 'off', true);  -- setval() would wait for a standby that is missing
  IF _may_rest THEN
    PERFORM setval('drainer_rests', 1);
    _may_rest := NOT EXISTS (SELECT FROM pg_locks l
                              WHERE l.relation = 'staged_records'::regclass AND l.mode = 'RowExclusiveLock'
                                AND l.database = (SELECT d.oid FROM pg_database d WHERE d.datname = current_database()));
  END IF;
  IF _may_rest THEN
    _may_rest := NOT EXISTS (SELECT FROM late_records((staging_position()).seen, 9223372036854775807));
  END IF;
  IF NOT _may_rest AND (SELECT r.last_value = 1 FROM drainer_rests r) THEN
    PERFORM setval('drainer_rests', 0);
  END IF;
  RETURN _may_rest;
END
$$;
