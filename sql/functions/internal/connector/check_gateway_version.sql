-- check_gateway_version: ensures that a gateway function has not changed; see gateway_query().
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
