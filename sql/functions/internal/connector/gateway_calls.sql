-- Connectors: running an application's code in a broker's session without lending it the broker's privileges.
--
-- Problem
--   A step runs the application's function or triggers in a broker's session. A SECURITY DEFINER gateway alone does not
--   confine that code, which could leave behind a deferred trigger, a cursor or a setting that later runs as the
--   broker. The gateway's owner can also replace the gateway between its check and its call, and no lock prevents that.
--
-- Design
--   begin_connector_step() records the step's role and gateway in connector_steps, and locks one of the tables
--   connector_slot_N. run_in_gateway() declares a cursor for the call, and runs ANALYZE on the slot, which is a
--   security-restricted operation. ANALYZE evaluates the index predicate connector_slot_predicate(), which executes the
--   cursor through fetch_gateway_result().
--
--   gateway_query() builds the cursor's query, which checks the gateway's catalog row again during planning and just
--   before the call. The gateway itself calls check_connector_step(), which applies the owner's role_settings().
--
-- Invariants
--   * The gateway is called only inside the ANALYZE of run_in_gateway(), so PostgreSQL forbids or undoes its lasting
--     changes to the session.
--   * In the query of gateway_query(), nothing that acquires a lock comes between the test of xmax and the call.
--   * check_connector_step() rejects a call of a gateway unless the transaction has a row in connector_steps for the
--     same object. run_in_gateway() deletes that row, so it is never committed.
--   * fetch_gateway_result() qualifies every name, because the application's code can change the search_path.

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

-- begin_connector_step: checks a connector's table or function, and marks the transaction as its step.
--
-- Errors:    as find_connector_object() and check_connector_table().
-- Tables:    connector_steps, connector_slot_N (written).
--
-- From here on, sql_role() is the object's owner. If all slots are in use, the step later waits for the last one.
CREATE OR REPLACE FUNCTION pgcursus_internal.begin_connector_step(_settings pgcursus_internal.connector_settings)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _found record;
  _slot  text;
BEGIN
  PERFORM pg_advisory_xact_lock(lock_class('gateway'), f.object::int) FROM find_connector_object(_settings) f;
  SELECT * INTO _found FROM find_connector_object(_settings);  -- the grant may have changed during the wait
  IF _settings.type = 'source' THEN
    PERFORM check_connector_table(_found.object, _found.role, _settings);
    -- For table_rows_statement(). The gateway has no parameter for it.
    PERFORM set_config('pgcursus.order_column', coalesce(_settings.order_column, ''), true);
  END IF;
  FOR _number IN 1 .. 16 LOOP
    _slot := format('connector_slot_%s', _number);
    EXIT WHEN pg_try_advisory_xact_lock(lock_class('connector_slot'), _number);
  END LOOP;
  -- This also evaluates the slot's predicate, which does nothing as long as the step has no row.
  EXECUTE format('INSERT INTO %I VALUES (true) ON CONFLICT DO NOTHING', _slot);
  INSERT INTO connector_steps (xid, role, object, gateway, slot)
  VALUES (pg_current_xact_id(), _found.role, _found.object, _found.gateway, _slot);
END
$$;

-- connector_slot_predicate: the index predicate through which ANALYZE runs a connector's step; see run_in_gateway().
--
-- Returns:   false.
-- Tables:    as fetch_gateway_result().
--
-- A predicate must be declared IMMUTABLE. Its argument keeps the planner from evaluating it.
CREATE OR REPLACE FUNCTION pgcursus_internal.connector_slot_predicate(_only_row boolean)
RETURNS boolean
LANGUAGE plpgsql IMMUTABLE
SET debug_print_plan = off
AS $$
BEGIN
  PERFORM pgcursus_internal.fetch_gateway_result();
  RETURN NOT _only_row;
END
$$;

-- check_connector_step: admits only a connector of its table or function to a gateway, and applies the owner's settings.
--
-- Errors:    insufficient_privilege.
-- Tables:    connector_steps (read), and as role_settings().
--
-- Default privileges, or a restore without privileges, can let other roles execute a gateway. The gateway therefore pins
-- its search_path until this check has passed. The settings last until the end of the security-restricted operation;
-- local ones would end with this function.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_connector_step(_object oid)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _role   pg_catalog.name;
  _schema pg_catalog.regnamespace;
  _name   pg_catalog.text;
  _value  pg_catalog.text;
BEGIN
  SELECT s.role, p.pronamespace::regnamespace INTO _role, _schema
    FROM connector_steps s
    JOIN pg_proc p ON p.oid = s.gateway
   WHERE s.xid = pg_current_xact_id_if_assigned() AND s.object = _object;
  IF NOT FOUND THEN
    RAISE EXCEPTION USING ERRCODE = 'insufficient_privilege', MESSAGE = 'only a connector may call this function';
  END IF;
  FOR _name, _value IN SELECT s.name, s.value FROM role_settings(_role, _schema) s LOOP
    BEGIN
      PERFORM pg_catalog.set_config(_name, _value, false);  -- qualified, because this changes the search_path
    EXCEPTION WHEN invalid_parameter_value OR syntax_error_or_access_rule_violation THEN
      NULL;  -- a new session also ignores a default that has become invalid
    END;
  END LOOP;
END
$$;

-- gateway_query (private): a query that calls a gateway function only if it is still SECURITY DEFINER and belongs to _role.
--
-- Arguments: _gateway, _role  from find_connector_object(); _more_arguments  SQL that follows the first argument, $1.
-- Returns:   a query with the column result. It has no row if the gateway changes before the call.
-- Errors:    object_not_in_prerequisite_state if the gateway was tampered with.
-- Tables:    pg_proc (read).
--
-- The gateway's owner can make it SECURITY INVOKER, or give its name to another function, at any time. No lock prevents
-- that, so the definition is checked once, and its version again at both points where PostgreSQL could run its code:
--
-- * The planner inlines or evaluates a function after it has read the definition and evaluated the constant parts of the
--   arguments. check_gateway_version() is such a part.
-- * The executor takes the role from the catalog cache, to which a session applies the changes of others only when it
--   acquires a lock. The WHERE clause loads the cache entry, and then tests xmax, which shows a change regardless of the
--   snapshot. Nothing that acquires a lock, such as a function of ours, may come between that test and the call.
CREATE OR REPLACE FUNCTION pgcursus_internal.gateway_query(_gateway oid, _role name, _more_arguments text)
RETURNS text
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _version CONSTANT xid[] := gateway_version(_gateway);
  -- Subtracting age(xid) from this gives the xid8.
  _base    CONSTANT bigint := pg_current_xact_id()::text::bigint + age(pg_current_xact_id()::xid);
  _name    CONSTANT text := (SELECT format('%s.%I', p.pronamespace::regnamespace, p.proname) FROM pg_proc p WHERE p.oid = _gateway);
BEGIN
  -- The cache can be older than pg_proc, so to_regprocedure() and pg_get_functiondef() check it too.
  PERFORM
     FROM pg_proc p
     JOIN pg_namespace n ON n.oid = p.pronamespace
     JOIN (VALUES ('text, text, integer', 'bytea[]', ''), ('log_record[]', 'integer', 'STRICT ')) AS f (arguments, result, options)
          ON (f.arguments, f.result) = (oidvectortypes(p.proargtypes), p.prorettype::regtype::text)
    WHERE p.oid = _gateway AND p.prosecdef AND pg_get_userbyid(p.proowner) = _role AND p.prokind = 'f' AND NOT p.proretset
      AND p.provolatile = 'v' AND format('%I.%I', n.nspname, p.proname) = _name
      AND to_regprocedure(format('%s(%s)', _name, f.arguments))::oid = _gateway
      AND starts_with(pg_get_functiondef(_gateway),
                      format(E'CREATE OR REPLACE FUNCTION %s(%s)\n RETURNS %s\n LANGUAGE sql\n %sSECURITY DEFINER\n',
                             _name, f.arguments, f.result, f.options));
  IF NOT FOUND THEN
    RAISE EXCEPTION USING ERRCODE = 'object_not_in_prerequisite_state',
      MESSAGE = format('gateway function %s was changed; grant its object to connectors again', _name);
  END IF;
  RETURN format(
    $query$SELECT %1$s(CASE WHEN check_gateway_version(%2$L, %3$L) THEN $1 END %4$s) AS result
             FROM pg_proc p
            WHERE p.oid = %2$L AND p.xmin = %5$L
              AND CASE WHEN pg_get_function_arg_default(p.oid, 0) IS NULL  -- always; it reads only that cache entry
                       THEN p.xmax = '0' OR pg_xact_status((%6$s - age(p.xmax))::text::xid8) <> 'committed' END$query$,
    _name, _gateway, _version, _more_arguments, _version[1], _base);
END
$$;

-- gateway_version (private): the transactions that last changed a gateway function and its schema.
--
-- Tables:    pg_proc, pg_namespace (read).
--
-- It is VOLATILE to get a new snapshot.
CREATE OR REPLACE FUNCTION pgcursus_internal.gateway_version(_gateway oid)
RETURNS xid[]
LANGUAGE sql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
  SELECT ARRAY[p.xmin, n.xmin] FROM pg_proc p JOIN pg_namespace n ON n.oid = p.pronamespace WHERE p.oid = _gateway
$$;

-- check_gateway_version (private): ensures that a gateway function has not changed; see gateway_query().
--
-- Arguments: _gateway; _version  from gateway_version().
-- Returns:   true.
-- Errors:    serialization_failure.
-- Tables:    as gateway_version().
--
-- It is declared IMMUTABLE so that the planner calls it.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_gateway_version(_gateway oid, _version xid[])
RETURNS boolean
LANGUAGE plpgsql IMMUTABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  IF gateway_version(_gateway) IS DISTINCT FROM _version THEN
    RAISE EXCEPTION USING ERRCODE = 'serialization_failure',
      MESSAGE = format('gateway function %s was updated concurrently', _gateway::regproc);
  END IF;
  RETURN true;
END
$$;

-- fetch_gateway_result (private): executes the cursor that run_in_gateway() has opened, and stores its row.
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

-- role_settings (private): the assignments that give a broker's session the settings of a new session of a role.
--
-- Arguments: _role; _schema  is added to the end of the search_path.
-- Returns:   the assignments in the order in which to make them, since a DateStyle can be partial.
-- Tables:    pg_settings, pg_db_role_setting (read).
--
-- It omits the settings that only a superuser may change, and those of the connection and the transaction. A default of
-- the broker's login hides the server's value, so the built-in one replaces it.
CREATE OR REPLACE FUNCTION pgcursus_internal.role_settings(_role name, _schema regnamespace)
RETURNS TABLE (name text, value text)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
  _role_id CONSTANT oid := quote_ident(_role)::regrole::oid;
BEGIN
  RETURN QUERY
  WITH known AS MATERIALIZED (
    SELECT s.name, s.context, s.source, s.reset_val, s.boot_val FROM pg_settings s
  ), assigned (name, value, priority) AS (
    SELECT k.name, k.reset_val, 0 FROM known k WHERE k.source = 'session'
     UNION ALL
    SELECT split_part(c, '=', 1), CASE WHEN r.setrole IN (0, _role_id) THEN substr(c, strpos(c, '=') + 1) END,
           CASE r.setrole WHEN _role_id THEN 5 WHEN 0 THEN 3 ELSE 1 END + (r.setdatabase <> 0)::int
      FROM pg_db_role_setting r, unnest(r.setconfig) c
     WHERE r.setdatabase IN (0, (SELECT d.oid FROM pg_database d WHERE d.datname = current_database()))
       AND r.setrole IN (0, _role_id, quote_ident(session_user)::regrole::oid)
  )
  SELECT a.name,
         CASE WHEN a.name = 'search_path' AND _schema::text <> ALL (string_to_array(v.value, ', '))
              THEN concat_ws(', ', nullif(v.value, ''), _schema) ELSE v.value END
    FROM assigned a
    LEFT JOIN known k ON k.name = a.name
   CROSS JOIN coalesce(a.value, k.boot_val, '') AS v (value)
   WHERE coalesce(k.context = 'user', strpos(a.name, '.') > 0)  -- pg_settings lacks an application's own settings
     AND a.name COLLATE "C" !~* '^(pgcursus[.]|tcp_|client_|transaction_|statement_timeout$|exit_on_error$|application_name$)'
   ORDER BY a.priority;
END
$$;
