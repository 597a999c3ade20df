-- set_test_database: marks this database as a test database, where writers may call relay_outbox() and reset_topics().
--
-- Arguments: enabled  false removes the mark;
--            force    marks the database even if its log contains records.
-- Returns:   true if the call changed the mark.
-- Example:   SELECT pgcursus.set_test_database();
-- Errors:    object_not_in_prerequisite_state if the log contains records, which suggests a production database;
--            invalid_parameter_value if enabled is NULL.
-- Tables:    cluster_settings (written), record_batches (read).
--
-- Only the schema's owner may call it. Call it from the test setup, never from a migration. A database created with
-- this one as its template is also a test database; a database restored from a dump is not.
CREATE OR REPLACE FUNCTION pgcursus.set_test_database(enabled boolean DEFAULT true, force boolean DEFAULT false)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.set_test_database_as(pgcursus_internal.caller_ticket(), enabled, force);
END
$$;
