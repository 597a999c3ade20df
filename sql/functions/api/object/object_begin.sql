-- object_begin: starts a chunked upload of an object, which stays invisible until object_finish().
--
-- Arguments: store, name, content_type  as in object_put().
-- Returns:   the upload ID, for object_append() and object_finish().
-- Example:   SELECT pgcursus.object_begin('backups', 'monday.tar', 'application/x-tar');
-- Errors:    as object_put().
-- Tables:    as object_put().
CREATE OR REPLACE FUNCTION pgcursus.object_begin(store text, name text, content_type text DEFAULT NULL)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.object_begin_as(pgcursus_internal.caller_ticket(), store, name, content_type);
END
$$;
