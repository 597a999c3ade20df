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
LANGUAGE plpgsql VOLATILE
SET debug_print_plan = off
AS $$
BEGIN
  PERFORM pgcursus_internal.change_connector_as(pgcursus_internal.caller_ticket(), 'pause', name, NULL);
END
$$;
