-- pause_connector: pauses a connector.
--
-- Arguments: name.
-- Returns:   nothing.
-- Example:   SELECT pgcursus.pause_connector('events');
-- Errors:    undefined_object for an unknown connector.
-- Tables:    as change_connector().
--
-- For administrators; not granted by default. A step in progress still completes.
CREATE OR REPLACE FUNCTION pgcursus.pause_connector(name text)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  PERFORM change_connector_from_sql('pause', name, NULL);
END
$$;
