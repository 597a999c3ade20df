-- may_delete_batches: decides whether a move or an erasure may take its next step, and postpones it if an old snapshot exists.
--
-- Arguments: _storage  its row of storage_tables, in state moving or in step erase.
-- Errors:    none.
-- Tables:    storage_tables (written), and as old_snapshots().
--
-- An old snapshot keeps the deleted rows in the storage table, where readers have to pass them, and it prevents the
-- truncation that a move prepares. The work therefore runs in periods, and begins one only when the snapshots from before
-- the previous one have ended. A period lasts a second, so short transactions do not interrupt it. After a longer pause
-- it lasts as long as the pause did, so the work also ends if long transactions always overlap.
--
-- Values restored from a dump may be in this server's future, and are replaced as in truncate_storage_table().
CREATE OR REPLACE FUNCTION pgcursus_internal.may_delete_batches(_storage pgcursus_internal.storage_tables)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _now   CONSTANT timestamptz := clock_timestamp();
  _xid   CONSTANT bigint := pg_current_xact_id()::text::bigint;
  _pause CONSTANT interval := _now - coalesce(_storage.move_until, _now);
BEGIN
  IF _pause < interval '0' THEN
    RETURN true;
  END IF;
  _storage.move_xid := least(_storage.move_xid, _xid);
  _storage.move_checked_at := least(_storage.move_checked_at, _now);
  IF EXISTS (SELECT FROM old_snapshots(_storage.move_xid, _storage.move_checked_at)) THEN
    UPDATE storage_tables s
       SET (move_xid, move_checked_at, move_until) = (_storage.move_xid, _storage.move_checked_at, _now - _pause),
           due_at = _now + least(greatest(_pause / 16, interval '1 second'), interval '1 minute')
     WHERE s.table_number = _storage.table_number;
    RETURN false;
  END IF;
  UPDATE storage_tables s
     SET (move_xid, move_checked_at, move_until) = (_xid, _now, _now + greatest(_pause, interval '1 second'))
   WHERE s.table_number = _storage.table_number;
  RETURN true;
END
$$;
