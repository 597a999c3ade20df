-- run_in_gateway: calls the gateway function of the current step, without lending the owner's code any other privileges.
--
-- Arguments: _argument  the gateway's first argument; _more_arguments  as for gateway_query();
--            _query  turns gateway.result into one row of bigint (records, bytes), or none if gateway is empty.
-- Errors:    as gateway_query(); serialization_failure if the gateway changes meanwhile; any error of the owner's code.
-- Tables:    connector_steps (the step's row is deleted), connector_slot_N (analyzed).
--
-- SECURITY DEFINER alone does not confine code in the broker's session. It could leave behind a deferred trigger, a
-- cursor WITH HOLD, a prepared statement, a temporary table or a setting, and so run later as the broker. PostgreSQL
-- forbids or undoes all of these in a security-restricted operation. ANALYZE is one that is not DDL: it fires no event
-- trigger, and need not change a catalog. It evaluates the predicate of the slot's index for the slot's only row, and
-- that predicate executes the cursor, which has the slot's name.
CREATE OR REPLACE FUNCTION pgcursus_internal.run_in_gateway(
  _argument anyelement, _more_arguments text, _query text, OUT records bigint, OUT bytes bigint)
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _step connector_steps;
BEGIN
  PERFORM 'PRAGMA:disable:security_warnings';  -- plpgsql_check cannot see that the names are quoted
  SELECT s.* INTO STRICT _step FROM connector_steps s WHERE s.xid = pg_current_xact_id();
  EXECUTE format('DECLARE %I NO SCROLL CURSOR FOR WITH gateway AS MATERIALIZED (%s) %s', _step.slot,
                 gateway_query(_step.gateway, _step.role, _more_arguments), _query) USING _argument;
  SET CONSTRAINTS ALL IMMEDIATE;
  EXECUTE format('ANALYZE %I', _step.slot);
  EXECUTE format('CLOSE %I', _step.slot);
  DELETE FROM connector_steps s WHERE s.xid = _step.xid RETURNING s.records, s.bytes INTO records, bytes;
  IF records IS NULL THEN
    RAISE EXCEPTION USING ERRCODE = 'serialization_failure',
      MESSAGE = format('gateway function %s was updated concurrently', _step.gateway::regproc);
  END IF;
END
$$;
