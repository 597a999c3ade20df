-- resume_connector: resumes a paused or failed connector.
--
-- Arguments: name.
-- Returns:   nothing.
-- Example:   SELECT pgcursus.resume_connector('events');
-- Errors:    undefined_object for an unknown connector.
-- Tables:    as change_connector().
--
-- For administrators; not granted by default.
CREATE OR REPLACE FUNCTION pgcursus.resume_connector(name text)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET debug_print_plan = off
AS $$
BEGIN
  PERFORM pgcursus_internal.change_connector_as(pgcursus_internal.caller_ticket(), 'resume', name, NULL);
END
$$;
