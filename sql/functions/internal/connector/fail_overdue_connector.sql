-- fail_overdue_connector: records the failure of a step that has outlasted its timeout by five seconds.
--
-- Arguments: _lock_key  the second key of the step's advisory lock; _duration  of the step so far.
-- Returns:   the connector's name if its session must be terminated, else NULL. That is only after an earlier call has
--            committed the failure, or another broker would start the next step at once.
-- Tables:    connector_definitions (written).
--
-- The fifth such failure stops the connector. A single one may be due to a stalled server.
-- If the connector was changed or deleted during the step, the maximum timeout applies.
CREATE OR REPLACE FUNCTION pgcursus_internal.fail_overdue_connector(_lock_key int, _duration interval)
RETURNS text
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _connector pgcursus_internal.connector_definitions;
  _timeout_ms int := 60000;
BEGIN
  SELECT c.* INTO _connector FROM connector_definitions c WHERE hashtext(c.name) = _lock_key;
  IF _connector.changed_at < clock_timestamp() - _duration THEN
    _timeout_ms := (connector_settings(_connector.config)).timeout_ms;
  END IF;
  IF _duration < (_timeout_ms + 5000) * interval '1 millisecond' THEN
    RETURN NULL;
  END IF;
  -- The step itself may have locked the row.
  UPDATE connector_definitions c
     SET state = CASE WHEN c.permanent_failure_count + 1 >= 5 THEN 'failed' ELSE c.state END,
         failure_count = c.failure_count + 1, permanent_failure_count = c.permanent_failure_count + 1,
         last_step_at = clock_timestamp(), due_at = clock_timestamp(),
         error = format('the step ignored its timeout of %s ms, and its session is terminated', _timeout_ms)
   WHERE c.name = (SELECT d.name FROM connector_definitions d
                    WHERE d.name = _connector.name AND d.state = 'running'
                      AND coalesce(d.last_step_at, '-infinity') < clock_timestamp() - _duration
                      FOR UPDATE SKIP LOCKED);
  RETURN CASE WHEN NOT FOUND THEN coalesce(_connector.name, '') END;
END
$$;
