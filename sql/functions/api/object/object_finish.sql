-- object_finish: completes an upload, replacing any object of the same name.
--
-- Arguments: upload  the ID returned by object_begin().
-- Returns:   the size of the object in bytes.
-- Example:   SELECT pgcursus.object_finish(17);
-- Errors:    as object_append().
-- Tables:    as object_put().
CREATE OR REPLACE FUNCTION pgcursus.object_finish(upload bigint)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.object_finish_as(pgcursus_internal.caller_ticket(), upload);
END
$$;
