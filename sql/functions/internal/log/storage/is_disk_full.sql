-- is_disk_full: whether the default tablespace of the database lacks free space.
--
-- Arguments: _bytes  the space that must be free.
-- Returns:   true or false.
-- Errors:    none.
-- Tables:    none.
--
-- SQL cannot query the file system, so it writes a temporary file. That changes no catalog and writes no WAL.
CREATE OR REPLACE FUNCTION pgcursus_internal.is_disk_full(_bytes bigint DEFAULT 524288)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET work_mem = '64kB'
SET temp_tablespaces = ''
AS $$
BEGIN
  PERFORM count(*) FROM unnest(array_fill(repeat('x', 8192), ARRAY[(_bytes / 8192)::int]));
  RETURN false;
EXCEPTION
  WHEN disk_full THEN
    RETURN true;
  WHEN configuration_limit_exceeded THEN  -- temp_file_limit
    RETURN false;
END
$$;
