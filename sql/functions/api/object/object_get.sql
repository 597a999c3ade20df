-- object_get: returns the content of an object as one value.
--
-- Arguments: store, name.
-- Returns:   the content, or NULL if the object does not exist. Use object_parts() for objects too large for one bytea.
-- Example:   SELECT pgcursus.text_of(pgcursus.object_get('backups', 'notes.txt'));
-- Errors:    as object_parts().
-- Tables:    as object_parts().
CREATE OR REPLACE FUNCTION pgcursus.object_get(store text, name text)
RETURNS bytea
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN pgcursus_internal.object_get_as(pgcursus_internal.caller_ticket(), store, name);
END
$$;
