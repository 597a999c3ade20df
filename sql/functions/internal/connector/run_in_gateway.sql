-- run_in_gateway: runs a query that calls a gateway function, without lending the owner's code any other privileges.
--
-- Arguments: _gateway, _object, _role  from find_connector_object();
--            _before, _after  the query around the gateway's name; it returns one row of bigint (records, skipped, bytes).
-- Errors:    object_not_in_prerequisite_state if the gateway was tampered with; any error of the query.
-- Tables:    connector_steps (written).
--
-- SECURITY DEFINER alone does not confine code in the broker's session. It could leave behind a deferred trigger, a
-- cursor WITH HOLD, a prepared statement, a temporary object or a setting, and so run later as the broker. PostgreSQL
-- forbids or undoes all of these in a security-restricted operation, which SQL can start by refreshing a materialized
-- view.
--
-- The gateway's owner could also make it SECURITY INVOKER, or give its name to another function, right after a check.
-- REVOKE updates its row in pg_proc, which blocks such changes until the commit, and the view binds the name before
-- anything runs. The check follows both.
CREATE OR REPLACE FUNCTION pgcursus_internal.run_in_gateway(
  _gateway oid, _object oid, _role name, _before text, _after text, OUT records bigint, OUT skipped bigint, OUT bytes bigint)
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _view CONSTANT text := format('pgcursus_internal.connector_step_%s', pg_backend_pid());
  _name CONSTANT text := (SELECT format('%s.%I', p.pronamespace::regnamespace, p.proname) FROM pg_proc p WHERE p.oid = _gateway);
  _subtransaction xid;
BEGIN
  PERFORM 'PRAGMA:disable:security_warnings';  -- plpgsql_check cannot see that the names are quoted
  INSERT INTO connector_steps AS s VALUES (pg_current_xact_id(), _role, _object) RETURNING s.xmin INTO _subtransaction;
  EXECUTE format('REVOKE EXECUTE ON FUNCTION %s FROM PUBLIC', _name);
  EXECUTE format('CREATE MATERIALIZED VIEW %s (records, skipped, bytes) AS %s WITH NO DATA', _view, _before || _name || _after);
  PERFORM
     FROM pg_proc p
     JOIN pg_depend d ON (d.refclassid, d.refobjid, d.classid) = ('pg_proc'::regclass, p.oid, 'pg_rewrite'::regclass)
     JOIN pg_rewrite r ON r.oid = d.objid AND r.ev_class = _view::regclass
    WHERE p.oid = _gateway AND p.xmin = _subtransaction AND p.prosecdef AND pg_get_userbyid(p.proowner) = _role
      AND p.prokind = 'f' AND NOT p.proretset
      AND (oidvectortypes(p.proargtypes), p.prorettype) IN (('text, text, integer', 'bytea[]'::regtype), ('log_record[]', 'int'::regtype));
  IF NOT FOUND THEN
    RAISE EXCEPTION USING ERRCODE = 'object_not_in_prerequisite_state',
      MESSAGE = format('gateway function %s was changed; grant its object to connectors again', _name);
  END IF;
  SET CONSTRAINTS ALL IMMEDIATE;
  EXECUTE format('REFRESH MATERIALIZED VIEW %s', _view);
  EXECUTE format('SELECT coalesce(records, 0), skipped, coalesce(bytes, 0) FROM %s', _view) INTO records, skipped, bytes;
  EXECUTE format('DROP MATERIALIZED VIEW %s', _view);
  DELETE FROM connector_steps s WHERE s.xid = pg_current_xact_id();
END
$$;
