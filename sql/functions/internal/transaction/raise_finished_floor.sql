-- raise_finished_floor: advances transaction_cleanup.finished_up_to, the id up to which every transaction has ended.
--
-- Arguments: none. The caller has locked the row of transaction_cleanup, at READ COMMITTED.
-- Returns:   the updated row.
-- Errors:    none.
-- Tables:    transaction_cleanup (written), transaction_states (read).
--
-- Searches for unfinished transactions start above this id, and so skip the dead index entries that an old snapshot
-- keeps. The floor is exact and does not depend on the clock.
--
-- A transaction is invisible until its first commit, although a later id may be visible already. The session that
-- inserts it locks transaction_states before it draws the id. So each call records the greatest visible id and then the
-- sessions that hold this lock. Once they have all ended, no further transaction can appear at or below that id.
CREATE OR REPLACE FUNCTION pgcursus_internal.raise_finished_floor()
RETURNS pgcursus_internal.transaction_cleanup
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _seen_id bigint := coalesce((SELECT max(t.transaction_id) FROM transaction_states t), 0);
  _writers text[] := ARRAY(SELECT l.virtualtransaction
                             FROM pg_locks l
                            WHERE l.relation = 'transaction_states'::regclass AND l.mode = 'RowExclusiveLock'
                              AND l.database = (SELECT d.oid FROM pg_database d WHERE d.datname = current_database())
                              AND l.pid IS DISTINCT FROM pg_backend_pid());
  _cleanup transaction_cleanup := (SELECT c FROM latest_cleanup() c);
  _floor   bigint;
BEGIN
  IF _cleanup.writers && _writers THEN
    RETURN _cleanup;
  END IF;
  SELECT least(min(t.transaction_id) - 1, CASE WHEN _writers = '{}' THEN _seen_id ELSE _cleanup.last_seen_id END)
    INTO _floor
    FROM transaction_states t
   WHERE t.state IN ('open', 'prepare_commit', 'prepare_abort') AND t.transaction_id > _cleanup.finished_up_to;
  UPDATE transaction_cleanup c
     SET finished_up_to = greatest(c.finished_up_to, _floor), last_seen_id = _seen_id, writers = _writers,
         checked_by = pg_backend_pid(),
         checked_at = greatest(clock_timestamp(), c.checked_at + interval '1 microsecond')  -- the key must increase
   WHERE c.checked_at = _cleanup.checked_at
  RETURNING c.* INTO STRICT _cleanup;
  RETURN _cleanup;
END
$$;
