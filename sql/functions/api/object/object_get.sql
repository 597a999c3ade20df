-- object_get: returns the content of an object as one value.
--
-- Arguments: store, name.
-- Returns:   the content, or NULL if the object does not exist. Use object_parts() for objects too large for one bytea.
-- Example:   SELECT pgcursus.text_of(pgcursus.object_get('backups', 'notes.txt'));
-- Errors:    as object_parts().
-- Tables:    as object_parts().
CREATE OR REPLACE FUNCTION pgcursus.object_get(store text, name text)
RETURNS bytea
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _store text := store_for_role(object_get.store, 'read');
BEGIN
  RETURN (SELECT coalesce((SELECT string_agg(c.data, '' ORDER BY c.position) FROM object_chunks c WHERE c.object_id = v.object_id), '')
            FROM object_stores s
            JOIN object_versions v ON v.store_id = s.store_id AND v.name = object_get.name AND v.state = 'current'
           WHERE s.name = _store);
END
$$;
