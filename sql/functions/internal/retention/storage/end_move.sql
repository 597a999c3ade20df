-- end_move: ends an attempt to move the retained rows out of a storage table.
--
-- Arguments: _storage  the number of the table; _has_failed  the disk had no room.
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    storage_tables (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.end_move(_storage int, _has_failed boolean)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  PERFORM begin_storage_step(_storage, 'closed', 'retain');  -- that step comes first, so no other move begins before the truncation
  UPDATE storage_tables s
     SET (move_ended_at, fingerprint, measure_at) = (clock_timestamp(), NULL, clock_timestamp()),
         move_failures = CASE WHEN _has_failed THEN s.move_failures + 1 ELSE s.move_failures END
   WHERE s.table_number = _storage;
END
$$;
