-- find_connector_object: finds a connector's table or function, which its owner must have granted to connectors.
--
-- Returns:   object; its gateway function; the role that owns both.
-- Errors:    as reject_connector(). A missing object is reported like one that is not granted.
-- Tables:    system catalogs (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.find_connector_object(
  _settings pgcursus_internal.connector_settings, OUT object oid, OUT gateway oid, OUT role name)
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _kind CONSTANT text := CASE _settings.type WHEN 'source' THEN 'table' ELSE 'function' END;
  _path   text[];
  _schema oid;
BEGIN
  BEGIN
    _path := parse_ident(_settings.object_name);
  EXCEPTION WHEN invalid_parameter_value THEN
    PERFORM reject_connector('invalid %s name "%s"', _kind, _settings.object_name);
  END;
  IF cardinality(_path) = 1 THEN
    _path := 'public'::text || _path;
  END IF;
  SELECT n.oid INTO _schema FROM pg_namespace n WHERE n.nspname = _path[1] AND cardinality(_path) = 2;
  SELECT o.oid, p.oid, pg_get_userbyid(p.proowner), p.pronamespace INTO object, gateway, role, _schema
    FROM (SELECT 'pg_class'::regclass AS catalog, c.oid FROM pg_class c
           WHERE _kind = 'table' AND c.relnamespace = _schema AND c.relname = _path[2] AND c.relkind IN ('r', 'p')
           UNION ALL
          SELECT 'pg_proc'::regclass, f.oid FROM pg_proc f
           WHERE _kind = 'function' AND f.pronamespace = _schema AND f.proname = _path[2]) o
   CROSS JOIN LATERAL connector_gateways(o.catalog, o.oid) g
    JOIN pg_proc p ON p.oid = g;
  IF NOT FOUND OR NOT has_function_privilege(gateway, 'EXECUTE WITH GRANT OPTION') THEN
    PERFORM reject_connector('%s "%s" does not exist, or its owner has not called pgcursus.grant_connector_%s() for it',
                             _kind, _settings.object_name, _settings.type);
  ELSIF NOT has_schema_privilege(_schema, 'USAGE') THEN
    PERFORM reject_connector('role "%s" lacks USAGE on schema %s', current_user::text, _schema::regnamespace::text);
  END IF;
END
$$;
