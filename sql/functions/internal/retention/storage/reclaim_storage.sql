-- reclaim_storage: starts to empty a storage table if one is worth it, and maintains the disk reserve.
--
-- Arguments: as is_worth_emptying().
-- Returns:   whether maintain_storage_tables() should continue at once.
-- Errors:    none.
-- Tables:    storage_over_limit (read), storage_tables (written), and as the functions it calls.
--
-- One table is emptied at a time, because its retained rows need space twice until it is truncated. The one with the least
-- to move comes first. Space is short while max_storage_bytes is exceeded or the disk is full. Every table is then assessed
-- at each interval, and a gain of a sixteenth is enough.
--
-- On a full disk the rows must fit into the disk reserve, which is released for them, and the free pages of other tables.
-- If they do not, removed rows are erased, so that autovacuum makes more pages free.
CREATE OR REPLACE FUNCTION pgcursus_internal.reclaim_storage(_table_bytes bigint, _retention_delay interval, _erasure_delay interval)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _min_gain  CONSTANT bigint := 262144::bigint;
  _now       CONSTANT timestamptz := clock_timestamp();
  _is_full   CONSTANT boolean := NOT restore_disk_reserve();
  _is_short  CONSTANT boolean := _is_full OR coalesce(pg_sequence_last_value('storage_over_limit'), 0) > 0;
  _max_pause CONSTANT interval := CASE WHEN _is_short THEN interval '1 minute' ELSE interval '1 day' END;
  _storage   storage_tables;
  _has_gain  boolean;
  _room      bigint;
  _eighths   int;
BEGIN
  IF EXISTS (SELECT FROM storage_tables s WHERE s.state IN ('moving', 'expired', 'released')) THEN
    RETURN false;
  END IF;

  FOR _storage IN
    SELECT s.*
      FROM storage_tables s
     WHERE (s.state = 'closed' OR s.state = 'newest' AND _is_short AND next_storage_table() IS NOT NULL)
       AND s.needed_bytes IS NOT NULL
       AND (s.move_ended_at BETWEEN _now - least(2 ^ least(s.move_failures, 20) * interval '1 second', _max_pause) AND _now)
           IS NOT TRUE
     ORDER BY s.needed_bytes
  LOOP
    _has_gain := _storage.byte_count - _storage.needed_bytes >= greatest(_storage.byte_count / 16, _min_gain);
    IF _is_full THEN
      _room := room_for_move(_storage.table_number) + CASE WHEN _has_gain THEN disk_reserve_capacity() ELSE 0 END;
      CONTINUE WHEN _storage.needed_bytes > _room OR _storage.byte_count < _min_gain;
      IF release_disk_reserve() THEN
        RETURN true;  -- its space is free after the commit
      END IF;
    ELSIF NOT (_is_short AND _has_gain) THEN
      CONTINUE WHEN _storage.state = 'newest';
      CONTINUE WHEN NOT is_worth_emptying(_storage, _table_bytes, _retention_delay, _erasure_delay);
    END IF;
    IF _storage.state = 'newest' THEN
      RETURN rotate_storage_table(0, _force => true);
    END IF;
    PERFORM begin_storage_step(_storage.table_number, 'moving');
    RETURN true;
  END LOOP;

  IF _is_full AND EXISTS (SELECT FROM storage_tables s
                           WHERE dead_tuple_bytes(s.table_number) >= greatest(storage_table_size(s.table_number) / 5, _min_gain)) THEN
    PERFORM release_disk_reserve();  -- autovacuum fails unless it can create the visibility map
  ELSIF to_regclass('pgcursus_internal.disk_reserve') IS NULL THEN
    -- No more space is going to be freed soon, so a smaller reserve will do: appends may reuse the free pages.
    FOREACH _eighths IN ARRAY ARRAY[8, 7, 6, 4, 2, 0] LOOP
      EXIT WHEN create_disk_reserve(disk_reserve_target() * _eighths / 8);
    END LOOP;
  END IF;

  FOR _storage IN SELECT s.* FROM storage_tables s WHERE s.state IN ('newest', 'closed') AND s.step IS NULL AND _is_short LOOP
    PERFORM begin_storage_step(
      _storage.table_number, _storage.state,
      CASE WHEN _is_full AND _storage.has_removed_rows THEN 'erase' WHEN _storage.state = 'newest' THEN 'retain' END);
    UPDATE storage_tables s SET measure_at = _now WHERE s.table_number = _storage.table_number;
  END LOOP;
  RETURN false;
END
$$;
