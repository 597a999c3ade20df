-- reclaim_storage: one step of freeing space while max_storage_bytes is exceeded or the disk is full.
--
-- Arguments: _is_full  the disk is full.
-- Returns:   whether maintain_storage_tables() should continue at once.
-- Errors:    none.
-- Tables:    storage_tables (written), and as the functions it calls.
--
-- A gain of a sixteenth is then enough to empty a table, even the newest. On a full disk its rows must fit into the disk
-- reserve, which is released for them, and the free pages of other tables. If no table qualifies, all are assessed again
-- after the next interval. On a full disk their removed rows are erased first, so that autovacuum makes more pages free.
CREATE OR REPLACE FUNCTION pgcursus_internal.reclaim_storage(_is_full boolean)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _min_gain CONSTANT bigint := 262144::bigint;
  _storage  storage_tables;
  _has_gain boolean;
  _room     bigint;
  _eighths  int;
BEGIN
  FOR _storage IN SELECT s.* FROM movable_tables(interval '1 minute') s LOOP
    CONTINUE WHEN _storage.state = 'newest' AND next_storage_table() IS NULL;
    _has_gain := _storage.byte_count - _storage.needed_bytes >= greatest(_storage.byte_count / 16, _min_gain);
    IF _is_full THEN
      _room := room_for_move(_storage.table_number) + CASE WHEN _has_gain THEN disk_reserve_capacity() ELSE 0 END;
      CONTINUE WHEN _storage.needed_bytes > _room OR _storage.byte_count < _min_gain;
      IF release_disk_reserve() THEN
        RETURN true;  -- its space is free after the commit
      END IF;
    ELSIF NOT _has_gain THEN
      CONTINUE;
    END IF;
    IF _storage.state = 'newest' THEN
      RETURN rotate_storage_table(0, _force => true);
    END IF;
    PERFORM begin_storage_step(_storage.table_number, 'moving');
    RETURN true;
  END LOOP;
  IF EXISTS (SELECT FROM storage_tables s WHERE s.state IN ('moving', 'expired', 'released')) THEN
    RETURN false;
  END IF;

  IF _is_full AND EXISTS (SELECT FROM storage_tables s
                           WHERE dead_tuple_bytes(s.table_number) >= greatest(storage_table_size(s.table_number) / 5, _min_gain)) THEN
    PERFORM release_disk_reserve();  -- autovacuum fails unless it can create the visibility map
  ELSIF to_regclass('pgcursus_internal.disk_reserve') IS NULL THEN
    -- No more space is going to be freed soon, so a smaller reserve will do: appends may reuse the free pages.
    FOREACH _eighths IN ARRAY ARRAY[8, 7, 6, 4, 2, 1, 0] LOOP
      EXIT WHEN create_disk_reserve(disk_reserve_target() * _eighths / 8);
    END LOOP;
  END IF;

  FOR _storage IN SELECT s.* FROM storage_tables s WHERE s.state IN ('newest', 'closed') AND s.step IS NULL LOOP
    PERFORM begin_storage_step(
      _storage.table_number, _storage.state,
      CASE WHEN _is_full AND _storage.has_removed_rows THEN 'erase' WHEN _storage.state = 'newest' THEN 'retain' END);
    UPDATE storage_tables s SET measure_at = clock_timestamp() WHERE s.table_number = _storage.table_number;
  END LOOP;
  RETURN false;
END
$$;
