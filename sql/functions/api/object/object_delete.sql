-- object_delete: deletes an object.
--
-- Arguments: store, name.
-- Returns:   nothing.
-- Example:   SELECT pgcursus.object_delete('backups', 'notes.txt');
-- Errors:    as object_put(); object_not_found if the object does not exist.
-- Tables:    object_stores (read), object_versions (written).
CREATE OR REPLACE FUNCTION pgcursus.object_delete(store text, name text)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET debug_print_plan = off
AS $$
BEGIN
  PERFORM pgcursus_internal.object_delete_as(pgcursus_internal.caller_ticket(), store, name);
END
$$;
