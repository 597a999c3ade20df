-- fetch_gateway_result: executes the cursor that run_in_gateway() has opened, and stores its row.
--
-- Errors:    any error of the cursor's query.
-- Tables:    connector_steps (written).
--
-- It does nothing outside a step, as in autovacuum or a restore. The owner's code chooses the search_path of everything
-- after the FETCH, so all names are qualified.
CREATE OR REPLACE FUNCTION pgcursus_internal.fetch_gateway_result()
RETURNS void
LANGUAGE plpgsql VOLATILE
SET debug_print_plan = off
AS $$
#print_strict_params off
DECLARE
  _step    pgcursus_internal.connector_steps;
  _records bigint;
  _bytes   bigint;
BEGIN
  SELECT s.* INTO _step FROM pgcursus_internal.connector_steps s
   WHERE s.xid OPERATOR(pg_catalog.=) pg_catalog.pg_current_xact_id_if_assigned();
  IF FOUND THEN
    EXECUTE pg_catalog.format('FETCH %I', _step.slot) INTO _records, _bytes;
    UPDATE pgcursus_internal.connector_steps s SET records = _records, bytes = _bytes WHERE s.xid OPERATOR(pg_catalog.=) _step.xid;
  END IF;
END
$$;
