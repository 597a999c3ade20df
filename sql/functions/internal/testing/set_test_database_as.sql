-- set_test_database_as: implements set_test_database() for the role that _ticket proves; see authorize_administrator().
CREATE OR REPLACE FUNCTION pgcursus_internal.set_test_database_as(_ticket text, enabled boolean, force boolean)
RETURNS boolean
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _mark CONSTANT pg_catalog.text := CASE WHEN enabled THEN test_database_mark() END;
BEGIN
  PERFORM authorize_administrator(_ticket, 'pgcursus.set_test_database');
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
