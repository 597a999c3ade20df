-- drop_connector: deletes a connector.
--
-- Arguments: name.
-- Returns:   nothing.
-- Example:   SELECT pgcursus.drop_connector('events');
-- Errors:    undefined_object for an unknown connector.
-- Tables:    as change_connector().
--
-- For administrators; not granted by default. The consumer group of a sink keeps its offsets.
CREATE OR REPLACE FUNCTION pgcursus.drop_connector(name text)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET debug_print_plan = off
AS $$
BEGIN
  PERFORM pgcursus_internal.change_connector_as(pgcursus_internal.caller_ticket(), 'drop', name, NULL);
END
$$;
