-- object_finish: puts a written object in the place of the one that had its name.
--
-- Arguments: upload  from object_begin().
-- Returns:   how many bytes it has.
-- Example:   SELECT pgcursus.object_finish(17);
-- Errors:    as object_append().
-- Tables:    as object_put().
CREATE OR REPLACE FUNCTION pgcursus.object_finish(upload bigint)
RETURNS bigint
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _byte_count bigint := upload_for_role(object_finish.upload);
BEGIN
  PERFORM finish_object(object_finish.upload, _byte_count);
  RETURN _byte_count;
END
$$;
