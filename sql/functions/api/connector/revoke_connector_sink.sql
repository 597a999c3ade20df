-- revoke_connector_sink: undoes grant_connector_sink(). Connectors that use the function then fail.
--
-- Arguments: sink  the function.
-- Returns:   nothing.
-- Example:   SELECT pgcursus.revoke_connector_sink('shop.apply_orders');
-- Errors:    insufficient_privilege unless the caller owns the function;
--            wrong_object_type.
-- Tables:    as set_connector_gateway().
CREATE OR REPLACE FUNCTION pgcursus.revoke_connector_sink(sink regproc)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
SET debug_print_plan = off
AS $$
BEGIN
  PERFORM pgcursus_internal.set_connector_gateway('pg_proc'::regclass, sink::oid, false);
END
$$;
