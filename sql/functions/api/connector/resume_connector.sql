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
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  PERFORM change_connector_from_sql('resume', name, NULL);
END
$$;
