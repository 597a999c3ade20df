-- free_disk_space: a step of freeing a full disk, and of maintaining the reserve that this needs.
--
-- Arguments: none.
-- Returns:   whether maintain_storage_tables() should continue at once.
-- Errors:    none.
-- Tables:    storage_tables, housekeeping_progress (written), and as the functions it calls.
--
-- A storage table can be truncated only after its retained records have moved out, and both need free space. On a full
-- disk this function searches for tables that hold mostly deleted records. If there is one, it releases the reserve;
-- the following calls rotate the newest table and start the moves, without the usual delays. When the disk has room
-- again or nothing is left to do, it recreates the reserve.
CREATE OR REPLACE FUNCTION pgcursus_internal.free_disk_space()
RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _min_gain   CONSTANT bigint := 262144::bigint;
  _now        CONSTANT timestamptz := clock_timestamp();
  _reserve    CONSTANT bigint := pg_relation_size(to_regclass('pgcursus_internal.disk_reserve'));  -- NULL: released
  _target     CONSTANT bigint := disk_reserve_target();
  _is_pending boolean := EXISTS (SELECT FROM storage_tables s WHERE s.state = 'released');
  _storage    record;
  _eighths    int;
BEGIN
  IF _reserve >= _target AND NOT EXISTS (SELECT FROM storage_tables s WHERE storage_table_size(s.table_number) >= _min_gain) THEN
    RETURN false;
  END IF;
  IF _reserve IS NOT NULL AND NOT is_disk_full() THEN
    IF _reserve < _target AND NOT EXISTS (SELECT FROM housekeeping_progress p
                                           WHERE p.reserve_failed_at BETWEEN _now - interval '1 minute' AND _now) THEN
      UPDATE housekeeping_progress p
         SET reserve_failed_at = CASE WHEN NOT create_disk_reserve(_target) THEN _now END
       WHERE p.task = 'storage_tables';
    END IF;
    RETURN false;
  END IF;
  -- Appends must not wait for the moves once the disk has room again: a long transaction can hold a move up.
  IF _reserve IS NULL THEN
    BEGIN
      IF create_disk_reserve(_target) THEN
        IF NOT is_disk_full() THEN
          RETURN false;
        END IF;
      END IF;
      RAISE disk_full;
    EXCEPTION WHEN disk_full THEN
      NULL;
    END;
  END IF;

  FOR _storage IN
    SELECT s.table_number, s.state, l.bytes
      FROM storage_tables s
     CROSS JOIN LATERAL storage_table_size(s.table_number) AS z (bytes)
     CROSS JOIN LATERAL storage_table_live_bytes(s.table_number, least(disk_reserve_capacity(), z.bytes / 4)) AS l (bytes)
     WHERE (s.state = 'closed' OR s.state = 'newest' AND EXISTS (SELECT FROM storage_tables e WHERE e.state = 'empty'))
       AND z.bytes >= _min_gain AND l.bytes IS NOT NULL
     ORDER BY l.bytes
  LOOP
    IF release_disk_reserve() THEN
      RETURN true;
    ELSIF _storage.state = 'closed' THEN
      UPDATE storage_tables s
         SET (state, due_at, needed_bytes, scanned_bytes, log_id, partition) = ('moving', _now, _storage.bytes, 0, 0, -1)
       WHERE s.table_number = _storage.table_number;
      RETURN true;
    ELSIF rotate_storage_table(0, _force => true) THEN
      RETURN true;
    END IF;
    _is_pending := true;
  END LOOP;

  -- If no more space is going to be freed, a smaller reserve will do: appends may reuse space that VACUUM has freed.
  IF _reserve IS NULL THEN
    FOREACH _eighths IN ARRAY ARRAY[8, 7, 6, 4, 2, 0] LOOP
      EXIT WHEN create_disk_reserve(_target * _eighths / 8);
      EXIT WHEN _is_pending;
    END LOOP;
  END IF;
  RETURN false;
END
$$;
