-- Connectors: granting a table or function to connectors through a gateway function.
--
-- Problem
--   A connector deletes from an application's table or calls its function. With the privileges of the broker, any
--   administrator of connectors could reach every object that the broker can, and the application's triggers would run
--   as the broker. The object's owner must therefore consent, and a step must have only that owner's privileges.
--
-- Design
--   The owner's grant calls set_connector_gateway(), which creates a gateway: a SECURITY DEFINER function in the
--   object's schema that belongs to the object's owner. The gateway is the only record of the grant, and a revocation
--   drops it. connector_gateways() finds it through pg_depend. find_connector_object() resolves a connector's config to
--   the object, the gateway and the owner. connector/gateway_calls.sql calls the gateway. See
--   docs/guides/experimental.md#privileges-of-a-connector.
--
-- Invariants
--   * Only a role with the owner's privileges can grant or revoke, and it waits for a step in progress on the advisory
--     lock of the gateway. begin_connector_grant() enforces both.
--   * A gateway counts only while it has the same owner as its object (connector_gateways()), and while the owner of
--     the schema pgcursus may execute it with the grant option (find_connector_object()).
--   * find_connector_object() reports a missing object like one that is not granted.
--   * check_connector_table() rejects a table whose triggers, policies, rules or casts would run a function of a less
--     privileged role as the table's owner. Every step repeats that check.

-- set_connector_gateway: creates or drops the gateway function through which connectors use a table or function.
--
-- Arguments: _catalog  pg_class or pg_proc; _object; _is_granted.
-- Errors:    as begin_connector_grant(); insufficient_privilege if the role may not create functions in the schema;
--            serialization_failure above READ COMMITTED if the gateway has changed since the snapshot.
-- Tables:    creates or drops a function in the object's schema.
--
-- It runs with the caller's privileges. The gateway is SECURITY DEFINER and belongs to the object's owner, so a step
-- has that role's privileges and no others. It is the grant's only record, and follows the object through RENAME and
-- pg_dump. Connectors require the grant option, which a restore without privileges does not give.
--
-- The name depends only on the object's name, so that the same migrations give the same schema dump.
CREATE OR REPLACE FUNCTION pgcursus_internal.set_connector_gateway(_catalog regclass, _object oid, _is_granted boolean)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
SET quote_all_identifiers = off
SET debug_print_plan = off
AS $$
#print_strict_params off
DECLARE
  _found   pg_catalog.record;
  _old     pg_catalog.text;
  _name    pg_catalog.text := (pg_identify_object(_catalog, _object, 0)).identity;
  _gateway pg_catalog.text;
BEGIN
  PERFORM 'PRAGMA:disable:security_warnings';  -- plpgsql_check cannot see that the names are quoted
  SELECT * INTO _found FROM pgcursus_internal.begin_connector_grant(
    pgcursus_internal.caller_ticket(), _catalog, _object,
    CASE WHEN _is_granted THEN 'grant_connector' ELSE 'revoke_connector' END);
  FOR _old IN  -- regprocedure has no name for a function that was dropped after the snapshot
    SELECT format('%s.%I(%s)', p.pronamespace::regnamespace, p.proname, oidvectortypes(p.proargtypes))
      FROM pgcursus_internal.connector_gateways(_catalog, _object) AS g (oid)
      JOIN pg_proc p ON p.oid = g.oid
  LOOP
    EXECUTE format('DROP FUNCTION %s', _old);
  END LOOP;
  IF NOT _is_granted THEN
    RETURN;
  END IF;
  LOOP  -- a renamed object keeps the gateway of its old name
    _name := 'pgcursus_connector_' || left(encode(sha256(convert_to(_name, 'UTF8')), 'hex'), 12);
    EXIT WHEN NOT EXISTS (SELECT FROM pg_proc p WHERE p.proname = _name AND p.pronamespace = _found.schema::regnamespace);
  END LOOP;
  _gateway := format('%s.%s', _found.schema, _name);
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
EXCEPTION WHEN duplicate_function OR undefined_function THEN
  RAISE EXCEPTION USING ERRCODE = 'serialization_failure', HINT = 'Retry the transaction.',
    MESSAGE = format('%s was granted to connectors or revoked concurrently', pg_describe_object(_catalog, _object, 0));
END
$$;

-- begin_connector_grant: checks and audits a grant to connectors or its revocation, and waits for a step in progress.
--
-- Arguments: _catalog  pg_class or pg_proc; _object; _operation  grant_connector or revoke_connector.
-- Returns:   the object's owner and schema, quoted.
-- Errors:    wrong_object_type; insufficient_privilege unless the role has the owner's privileges.
-- Tables:    as audit().
CREATE OR REPLACE FUNCTION pgcursus_internal.begin_connector_grant(
  _ticket text, _catalog regclass, _object oid, _operation text, OUT owner text, OUT schema text)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _found pg_catalog.record;
BEGIN
  SELECT o.* INTO _found
    FROM (SELECT 'table' AS kind, c.relowner AS owner, c.relnamespace AS schema FROM pg_class c
           WHERE _catalog = 'pg_class'::regclass AND c.oid = _object AND c.relkind IN ('r', 'p')
           UNION ALL
          SELECT 'function', p.proowner, p.pronamespace FROM pg_proc p
           WHERE _catalog = 'pg_proc'::regclass AND p.oid = _object AND p.prokind = 'f' AND p.pronargs = 1
             AND p.proargtypes[0] = 'pgcursus.log_record[]'::regtype) o;
  IF NOT FOUND OR _operation NOT IN ('grant_connector', 'revoke_connector') THEN
    RAISE EXCEPTION USING ERRCODE = 'wrong_object_type',
      MESSAGE = format('%s is neither a table nor a function with one argument of type pgcursus.log_record[]',
                       pg_describe_object(_catalog, _object, 0));
  ELSIF NOT has_privileges_of(verified_caller(_ticket), pg_get_userbyid(_found.owner)) THEN
    RAISE EXCEPTION USING ERRCODE = 'insufficient_privilege',
      MESSAGE = format('must be owner of %s', pg_describe_object(_catalog, _object, 0));
  END IF;
  PERFORM pg_advisory_xact_lock(lock_class('gateway'), _object::int);
  PERFORM audit(_operation, _found.kind, (pg_identify_object(_catalog, _object, 0)).identity);
  owner := _found.owner::regrole::text;
  schema := _found.schema::regnamespace::text;
END
$$;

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

-- check_connector_table: validates the table of a source connector.
--
-- Errors:    as reject_connector(), for an unknown column or for another role's code.
-- Tables:    system catalogs (read).
--
-- The triggers, row security policies and rules of the table and its partitions, and the casts of its columns to JSON,
-- run as the table's owner. So do the AFTER triggers of the tables that its foreign key actions change. Their functions
-- must be SECURITY DEFINER or belong to a role with the owner's privileges.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_connector_table(
  _table oid, _owner name, _settings pgcursus_internal.connector_settings)
RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  PERFORM reject_connector('column "%s" of table "%s" does not exist', c, _settings.object_name)
     FROM unnest(ARRAY[_settings.key_column, _settings.payload_column, _settings.order_column]) c
    WHERE c IS NOT NULL
      AND NOT EXISTS (SELECT FROM pg_attribute a WHERE a.attrelid = _table AND a.attname = c AND a.attnum > 0);
  PERFORM reject_connector('table "%s" would run function %s of role "%s" with the privileges of role "%s"',
                           _settings.object_name, p.oid::regprocedure::text, pg_get_userbyid(p.proowner)::text, _owner::text)
     FROM pg_proc p
    WHERE NOT p.prosecdef AND NOT pg_has_role(p.proowner, _owner, 'USAGE')
      AND p.pronamespace NOT IN ('pgcursus'::regnamespace, 'pgcursus_internal'::regnamespace)
      AND p.oid = ANY (ARRAY(
        WITH RECURSIVE tables (oid) AS (
          SELECT _table UNION SELECT i.inhrelid FROM tables t JOIN pg_inherits i ON i.inhparent = t.oid
        ), cascades (oid, is_source) AS (
          SELECT t.oid, true FROM tables t
           UNION
          SELECT k.conrelid, false
            FROM cascades c
            JOIN pg_trigger g ON g.tgrelid = c.oid  -- pg_constraint has no index on the referenced table
            JOIN pg_constraint k ON k.oid = g.tgconstraint AND k.confrelid = c.oid
           WHERE k.confdeltype IN ('c', 'n', 'd') OR (k.confupdtype IN ('c', 'n', 'd') AND NOT c.is_source)
        ), types (oid) AS (
          SELECT c.reltype FROM pg_class c WHERE c.oid = _table
           UNION
          SELECT unnest(ARRAY[y.typelem, y.typbasetype] || ARRAY(SELECT a.atttypid FROM pg_attribute a WHERE a.attrelid = y.typrelid))
            FROM types t JOIN pg_type y ON y.oid = t.oid
        )
        SELECT c.castfunc FROM types t JOIN pg_cast c ON c.castsource = t.oid
         UNION ALL
        SELECT g.tgfoid  -- the bits of tgtype: 2 BEFORE, 8 DELETE, 16 UPDATE
          FROM cascades c JOIN pg_trigger g ON g.tgrelid = c.oid AND g.tgtype & 2 = 0 AND g.tgtype & 24 <> 0
         UNION ALL
        SELECT used.refobjid
          FROM tables t
          JOIN pg_depend part ON (part.refclassid, part.refobjid) = ('pg_class'::regclass, t.oid) AND part.deptype = 'a'
           AND part.classid IN ('pg_trigger'::regclass, 'pg_policy'::regclass, 'pg_rewrite'::regclass)
          JOIN pg_depend used ON (used.classid, used.objid, used.refclassid) = (part.classid, part.objid, 'pg_proc'::regclass)));
END
$$;
