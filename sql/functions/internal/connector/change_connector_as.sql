-- change_connector_as: implements the functions ACTION_connector() for the role that _ticket proves; see
-- authorize_administrator().
--
-- Errors:    undefined_object, duplicate_object, invalid_parameter_value.
-- Tables:    as change_connector().
CREATE OR REPLACE FUNCTION pgcursus_internal.change_connector_as(_ticket text, _action text, _name text, _config jsonb)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _detail pg_catalog.text;
BEGIN
  PERFORM authorize_administrator(_ticket, format('pgcursus.%I', _action || '_connector')::regproc);
  PERFORM change_connector(replace(_action, 'drop', 'delete'), _name, _config);
EXCEPTION WHEN SQLSTATE 'PC001' THEN
  GET STACKED DIAGNOSTICS _detail = PG_EXCEPTION_DETAIL;
  RAISE EXCEPTION USING MESSAGE = _detail::jsonb ->> 'reason',
    ERRCODE = CASE SQLERRM WHEN 'connector_not_found' THEN 'undefined_object'
                           WHEN 'connector_exists' THEN 'duplicate_object' ELSE 'invalid_parameter_value' END;
END
$$;
