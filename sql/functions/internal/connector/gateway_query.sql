-- gateway_query: a query that calls a gateway function only if it is still SECURITY DEFINER and belongs to _role.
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
