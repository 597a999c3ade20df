-- revoke_connector_source: undoes grant_connector_source(). Connectors that use the table then fail.
--
-- Arguments: source  the table.
-- Returns:   nothing.
-- Example:   SELECT pgcursus.revoke_connector_source('shop.events');
-- Errors:    insufficient_privilege unless the caller owns the table;
--            wrong_object_type.
-- Tables:    as set_connector_gateway().
CREATE OR REPLACE FUNCTION pgcursus.revoke_connector_source(source regclass)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
SET debug_print_plan = off
AS $$
BEGIN
  PERFORM pgcursus_internal.set_connector_gateway('pg_class'::regclass, source::oid, false);
END
$$;
