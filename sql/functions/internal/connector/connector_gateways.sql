-- connector_gateways: the gateway functions of a table or function; see set_connector_gateway().
--
-- Arguments: _catalog  pg_class or pg_proc; _object.
-- Tables:    pg_depend, pg_proc (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.connector_gateways(_catalog regclass, _object oid)
RETURNS SETOF oid
LANGUAGE sql STABLE ROWS 1
SET search_path = pg_catalog, pg_temp
AS $$
  SELECT DISTINCT p.oid
    FROM pg_depend d
    JOIN pg_proc p ON p.oid = d.objid AND starts_with(p.proname, 'pgcursus_connector_')
   WHERE d.classid = 'pg_proc'::regclass AND d.refclassid = _catalog AND d.refobjid = _object
     AND p.proowner = CASE _catalog WHEN 'pg_class'::regclass THEN (SELECT c.relowner FROM pg_class c WHERE c.oid = _object)
                                    ELSE (SELECT f.proowner FROM pg_proc f WHERE f.oid = _object) END
$$;
