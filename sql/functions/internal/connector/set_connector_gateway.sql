-- set_connector_gateway: creates or drops the gateway function through which connectors use a table or function.
--
-- Arguments: _catalog  pg_class or pg_proc; _object; _is_granted.
-- Errors:    as begin_connector_grant(); insufficient_privilege if the role may not create functions in the schema.
-- Tables:    creates or drops a function in the object's schema.
--
-- It runs with the caller's privileges. The gateway is SECURITY DEFINER and belongs to the object's owner, so a step
-- has that role's privileges and no others. It is the grant's only record, and follows the object through RENAME and
-- pg_dump. run_in_gateway() explains the grant option.
CREATE OR REPLACE FUNCTION pgcursus_internal.set_connector_gateway(_catalog regclass, _object oid, _is_granted boolean)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
  _found   record;
  _old     text;
  _gateway text;
BEGIN
  PERFORM 'PRAGMA:disable:security_warnings';  -- plpgsql_check cannot see that the names are quoted
  SELECT * INTO _found FROM pgcursus_internal.begin_connector_grant(
    _catalog, _object, CASE WHEN _is_granted THEN 'grant_connector' ELSE 'revoke_connector' END);
  FOR _old IN SELECT pgcursus_internal.connector_gateways(_catalog, _object)::regprocedure::text LOOP
    EXECUTE format('DROP FUNCTION %s', _old);
  END LOOP;
  IF NOT _is_granted THEN
    RETURN;
  END IF;
  _gateway := format('%s.pgcursus_connector_%s', _found.schema, left(md5(gen_random_uuid()::text), 12));
  IF _catalog = 'pg_class'::regclass THEN
    EXECUTE format(
      'CREATE FUNCTION %s(text, text, int) RETURNS bytea[] LANGUAGE sql SECURITY DEFINER SET search_path = %s, pg_temp'
      ' RETURN pgcursus_internal.take_table_rows(%L::regclass, $1, $2, $3)', _gateway, _found.schema, _object::regclass);
  ELSE
    EXECUTE format(
      'CREATE FUNCTION %s(pgcursus.log_record[]) RETURNS int LANGUAGE sql STRICT SECURITY DEFINER SET search_path = %s, pg_temp'
      ' BEGIN ATOMIC SELECT pgcursus_internal.check_connector_step(%L::regprocedure); SELECT %s.%I($1); SELECT cardinality($1); END',
      _gateway, _found.schema, _object::regprocedure, _found.schema, (SELECT p.proname FROM pg_proc p WHERE p.oid = _object));
  END IF;
  EXECUTE format('ALTER FUNCTION %s OWNER TO %s', _gateway, _found.owner);
  EXECUTE format('REVOKE ALL ON FUNCTION %s FROM PUBLIC', _gateway);
  EXECUTE format('GRANT EXECUTE ON FUNCTION %s TO %s WITH GRANT OPTION', _gateway,
                 (SELECT n.nspowner::regrole FROM pg_namespace n WHERE n.nspname = 'pgcursus'));
  EXECUTE format('COMMENT ON FUNCTION %s IS %L', _gateway,
                 format('Lets pgcursus connectors use %s.', pg_describe_object(_catalog, _object, 0)));
END
$$;
