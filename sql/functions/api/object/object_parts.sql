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
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _store text := store_for_role(object_parts.store, 'read');
BEGIN
  RETURN QUERY
  SELECT c.position, c.data
    FROM object_stores s
    JOIN object_versions v ON v.store_id = s.store_id AND v.name = object_parts.name AND v.state = 'current'
    JOIN object_chunks c ON c.object_id = v.object_id
   WHERE s.name = _store
   ORDER BY c.position;
END
$$;
