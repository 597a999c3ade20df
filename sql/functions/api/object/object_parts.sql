-- object_parts: an object in pieces, in order.
--
-- Arguments: store, name.
-- Returns:   a row for each piece of at most 128 KiB, with the position of its first byte; nothing for an object that is
--            not there.
-- Example:   SELECT data FROM pgcursus.object_parts('backups', 'monday.tar');
-- Errors:    undefined_object for an unknown store; insufficient_privilege where an ACL denies reading.
-- Tables:    object_stores, object_versions, object_chunks (read).
--
-- A client that fetches by a cursor never has more than some pieces in memory, and the object stays whole for it, whoever
-- replaces it meanwhile.
CREATE OR REPLACE FUNCTION pgcursus.object_parts(store text, name text)
RETURNS TABLE ("position" bigint, data bytea)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus, pg_catalog, pg_temp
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
