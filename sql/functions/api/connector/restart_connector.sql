-- restart_connector: restarts a failed connector and clears its error.
--
-- Arguments: name.
-- Returns:   nothing.
-- Example:   SELECT pgcursus.restart_connector('events');
-- Errors:    undefined_object for an unknown connector.
-- Tables:    as change_connector().
--
-- For administrators; not granted by default. A paused connector stays paused.
CREATE OR REPLACE FUNCTION pgcursus.restart_connector(name text)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  PERFORM change_connector_from_sql('restart', name, NULL);
END
$$;
