-- change_connector_from_sql: change_connector() with the errors of the SQL API.
--
-- Errors:    undefined_object, duplicate_object, invalid_parameter_value.
-- Tables:    as change_connector().
CREATE OR REPLACE FUNCTION pgcursus_internal.change_connector_from_sql(_action text, _name text, _config jsonb)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _detail text;
BEGIN
  PERFORM change_connector(_action, _name, _config);
EXCEPTION WHEN SQLSTATE 'PC001' THEN
  GET STACKED DIAGNOSTICS _detail = PG_EXCEPTION_DETAIL;
  RAISE EXCEPTION USING MESSAGE = _detail::jsonb ->> 'reason',
    ERRCODE = CASE SQLERRM WHEN 'connector_not_found' THEN 'undefined_object'
                           WHEN 'connector_exists' THEN 'duplicate_object' ELSE 'invalid_parameter_value' END;
END
$$;
