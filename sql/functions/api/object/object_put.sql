-- object_put: stores an object, replacing any object of the same name.
--
-- Arguments: store, name;
--            data          the whole content; object_begin() starts a chunked upload instead;
--            content_type  the media type, such as 'image/png'; optional.
-- Returns:   the size of the object in bytes.
-- Example:   SELECT pgcursus.object_put('backups', 'notes.txt', 'remember the milk', 'text/plain');
-- Errors:    undefined_object for an unknown store; insufficient_privilege if an ACL denies writing; object_rejected for
--            an invalid name.
-- Tables:    object_stores (read), object_versions, object_chunks (written).
CREATE OR REPLACE FUNCTION pgcursus.object_put(store text, name text, data bytea, content_type text DEFAULT NULL)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.object_put_as(pgcursus_internal.caller_ticket(), store, name, data, content_type);
END
$$;
