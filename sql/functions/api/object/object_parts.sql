-- object_parts: returns the content of an object in chunks.
--
-- Arguments: store, name.
-- Returns:   one row per chunk of at most 128 KiB, in order, with the position of its first byte; no rows if the object
--            does not exist.
-- Example:   SELECT data FROM pgcursus.object_parts('backups', 'monday.tar');
-- Errors:    undefined_object for an unknown store; insufficient_privilege if an ACL denies reading.
-- Tables:    object_stores, object_versions, object_chunks (read).
--
-- Fetch through a cursor to bound the client's memory. The result stays consistent if the object is replaced meanwhile.
CREATE OR REPLACE FUNCTION pgcursus.object_parts(store text, name text)
RETURNS TABLE ("position" bigint, data bytea)
LANGUAGE sql STABLE
AS $$
  SELECT * FROM pgcursus_internal.object_parts_as(pgcursus_internal.caller_ticket(), store, name)
$$;
