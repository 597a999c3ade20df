-- object_put: stores an object, in the place of the one that had its name.
--
-- Arguments: store, name;
--            data          the whole of it. object_begin() and the next two take one in pieces;
--            content_type  what it is: 'image/png'; NULL: not said.
-- Returns:   how many bytes it has.
-- Example:   SELECT pgcursus.object_put('backups', 'notes.txt', 'remember the milk', 'text/plain');
-- Errors:    undefined_object for an unknown store; insufficient_privilege where an ACL denies writing; object_refused
--            for a name that cannot be.
-- Tables:    object_stores (read), object_versions, object_chunks (written).
CREATE OR REPLACE FUNCTION pgcursus.object_put(store text, name text, data bytea, content_type text DEFAULT NULL)
RETURNS bigint
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  PERFORM put_object(store_for_role(object_put.store, 'write'), object_put.name, object_put.content_type,
                     coalesce(object_put.data, ''));
  RETURN coalesce(octet_length(object_put.data), 0)::bigint;
END
$$;
