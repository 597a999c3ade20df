-- object_finish: completes an upload, replacing any object of the same name.
--
-- Arguments: upload  the ID returned by object_begin().
-- Returns:   the size of the object in bytes.
-- Example:   SELECT pgcursus.object_finish(17);
-- Errors:    as object_append().
-- Tables:    as object_put().
CREATE OR REPLACE FUNCTION pgcursus.object_finish(upload bigint)
RETURNS bigint
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _byte_count bigint := upload_for_role(object_finish.upload);
BEGIN
  PERFORM finish_object(object_finish.upload, _byte_count);
  RETURN _byte_count;
END
$$;
