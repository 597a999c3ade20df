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
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _mark CONSTANT text := CASE WHEN enabled THEN test_database_mark() END;
BEGIN
  PERFORM check_initial_rows();
  IF enabled IS NULL THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value', MESSAGE = 'enabled must not be null';
  END IF;
  PERFORM force_synchronous_commit();
  UPDATE cluster_settings s SET test_mark = _mark WHERE s.test_mark IS DISTINCT FROM _mark;
  IF NOT FOUND THEN
    RETURN false;
  END IF;
  IF enabled AND force IS NOT TRUE THEN
    PERFORM FROM batch_storage_guard;
    IF EXISTS (SELECT FROM record_batches) THEN
      RAISE EXCEPTION USING ERRCODE = 'object_not_in_prerequisite_state',
        MESSAGE = format('cannot mark database "%s" as a test database because it contains records', current_database()),
        DETAIL = 'In a test database, any writer can delete all records.',
        HINT = 'Pass force => true if the records are not needed.';
    END IF;
  END IF;
  PERFORM audit('set_test_database', 'cluster', NULL, jsonb_build_object('enabled', enabled));
  RETURN true;
END
$$;
