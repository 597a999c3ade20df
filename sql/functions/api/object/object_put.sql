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
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  PERFORM put_object(store_for_role(object_put.store, 'write'), object_put.name, object_put.content_type,
                     coalesce(object_put.data, ''));
  RETURN coalesce(octet_length(object_put.data), 0)::bigint;
END
$$;
