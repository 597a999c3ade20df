-- begin_move: starts to empty a closed storage table, if one is worth it.
--
-- Arguments: as is_worth_emptying().
-- Returns:   whether it has done so.
-- Errors:    none.
-- Tables:    as the functions it calls.
CREATE OR REPLACE FUNCTION pgcursus_internal.begin_move(_table_bytes bigint, _retention_delay interval, _erasure_delay interval)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _storage storage_tables;
BEGIN
  FOR _storage IN SELECT s.* FROM movable_tables(interval '1 day') s WHERE s.state = 'closed' LOOP
    IF is_worth_emptying(_storage, _table_bytes, _retention_delay, _erasure_delay) THEN
      -- A full disk is left to reclaim_storage().
      EXIT WHEN to_regclass('pgcursus_internal.disk_reserve') IS NULL;
      EXIT WHEN is_disk_full();
      PERFORM begin_storage_step(_storage.table_number, 'moving');
      RETURN true;
    END IF;
  END LOOP;
  RETURN false;
END
$$;
