-- may_continue_move: decides whether a move may take its next step.
--
-- Arguments: _storage  its row of storage_tables, in state moving.
-- Returns:   as may_delete_batches(), unless the disk reserve has been released.
-- Errors:    disk_full if the rest of the move would use up the reserve.
-- Tables:    housekeeping_progress (written), and as the functions it calls.
--
-- Appends are rejected while the reserve is released. The move therefore does not pause then, and checks once a minute whether
-- the disk has room again.
CREATE OR REPLACE FUNCTION pgcursus_internal.may_continue_move(_storage pgcursus_internal.storage_tables)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _now CONSTANT timestamptz := clock_timestamp();
BEGIN
  IF to_regclass('pgcursus_internal.disk_reserve') IS NOT NULL THEN
    RETURN may_delete_batches(_storage);
  END IF;
  IF _storage.step_began_at < _now - interval '1 minute'
     AND NOT EXISTS (SELECT FROM housekeeping_progress p WHERE p.reserve_failed_at BETWEEN _now - interval '1 minute' AND _now) THEN
    IF restore_disk_reserve() THEN
      RETURN false;
    END IF;
    UPDATE housekeeping_progress p SET reserve_failed_at = _now WHERE p.task = 'storage_tables';
  END IF;
  IF _storage.needed_bytes > disk_reserve_capacity() + room_for_move(_storage.table_number) THEN
    RAISE disk_full USING MESSAGE = 'the disk reserve is too small';
  END IF;
  RETURN true;
END
$$;
