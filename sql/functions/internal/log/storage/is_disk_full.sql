-- is_disk_full: whether the default tablespace of the database has less than 512 kB of free space.
--
-- Arguments: none.
-- Returns:   true or false.
-- Errors:    none.
-- Tables:    none.
--
-- SQL cannot query the file system, so it writes a temporary file. That changes no catalog and writes no WAL.
CREATE OR REPLACE FUNCTION pgcursus_internal.is_disk_full()
RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET work_mem = '64kB'
SET temp_tablespaces = ''
AS $$
BEGIN
  PERFORM count(*) FROM unnest(array_fill(repeat('x', 8192), ARRAY[64]));
  RETURN false;
EXCEPTION
  WHEN disk_full THEN
    RETURN true;
  WHEN configuration_limit_exceeded THEN  -- temp_file_limit
    RETURN false;
END
$$;
