-- restore_disk_reserve: brings disk_reserve to its target size, if the disk has room for that.
--
-- Arguments: none.
-- Returns:   false if the disk is full.
-- Errors:    none.
-- Tables:    housekeeping_progress (written), and as create_disk_reserve().
CREATE OR REPLACE FUNCTION pgcursus_internal.restore_disk_reserve()
RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _now     CONSTANT timestamptz := clock_timestamp();
  _reserve CONSTANT bigint := pg_relation_size(to_regclass('pgcursus_internal.disk_reserve'));  -- NULL: released
  _target  CONSTANT bigint := disk_reserve_target();
BEGIN
  IF _reserve IS NULL THEN
    BEGIN
      IF create_disk_reserve(_target) THEN
        IF NOT is_disk_full() THEN
          RETURN true;
        END IF;
      END IF;
      RAISE disk_full;  -- releases it again
    EXCEPTION WHEN disk_full THEN
      RETURN false;
    END;
  END IF;
  -- Without records there is no space to free, so the test is not worth its writes.
  IF _reserve >= _target AND NOT EXISTS (SELECT FROM storage_tables s WHERE storage_table_size(s.table_number) >= 262144) THEN
    RETURN true;
  END IF;
  IF is_disk_full() THEN
    RETURN false;
  END IF;
  IF _reserve < _target AND NOT EXISTS (SELECT FROM housekeeping_progress p
                                         WHERE p.reserve_failed_at BETWEEN _now - interval '1 minute' AND _now) THEN
    UPDATE housekeeping_progress p
       SET reserve_failed_at = CASE WHEN NOT create_disk_reserve(_target) THEN _now END
     WHERE p.task = 'storage_tables';
  END IF;
  RETURN true;
END
$$;
