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
LANGUAGE plpgsql VOLATILE
SET debug_print_plan = off
AS $$
BEGIN
  PERFORM pgcursus_internal.change_connector_as(pgcursus_internal.caller_ticket(), 'restart', name, NULL);
END
$$;
