-- raise_deadline_floor: writes down a time before which no unfinished transaction has its deadline.
--
-- Arguments: none. The caller has locked the row of transaction_cleanup, at READ COMMITTED.
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    transaction_cleanup (written), transaction_states (read).
--
-- A transaction whose beginning has not committed yet cannot be seen. So a look notes who is writing to
-- transaction_states, and its time counts at a later look, when all of these have ended: whoever came after them has
-- a later deadline. That holds by one clock that goes forward. Another session, which may be on another server,
-- begins anew; and once an hour all are looked at, in case the clock was set back and forth between two looks.
CREATE OR REPLACE FUNCTION pgcursus.raise_deadline_floor()
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _now     timestamptz := clock_timestamp();
  _writers text[] := ARRAY(SELECT l.virtualtransaction
                             FROM pg_locks l
                            WHERE l.relation = 'transaction_states'::regclass AND l.mode = 'RowExclusiveLock'
                              AND l.database = (SELECT d.oid FROM pg_database d WHERE d.datname = current_database()));
  _last    transaction_cleanup;
  _floor   timestamptz := '-infinity'::timestamptz;
BEGIN
  SELECT c.* INTO _last FROM latest_cleanup() c;
  IF _last.looked_by = pg_backend_pid() AND _last.looked_at <= _now THEN
    IF _last.writers && _writers THEN
      RETURN;
    END IF;
    IF date_trunc('hour', _last.looked_at) < date_trunc('hour', _now) THEN
      _last.deadline_floor := '-infinity'::timestamptz;
    END IF;
    SELECT least(_last.looked_at, min(t.deadline)) INTO _floor
      FROM transaction_states t
     WHERE t.state IN ('open', 'prepare_commit', 'prepare_abort')
       AND t.deadline >= _last.deadline_floor AND t.deadline < _last.looked_at;
  END IF;
  UPDATE transaction_cleanup
     SET (deadline_floor, looked_at, looked_by, writers) = (_floor, _now, pg_backend_pid(), _writers)
   WHERE looked_at = _last.looked_at;
END
$$;
