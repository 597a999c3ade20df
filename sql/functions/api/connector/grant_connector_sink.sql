-- grant_connector_sink: lets sink connectors call a function that takes a pgcursus.log_record[].
--
-- Arguments: sink  the function.
-- Returns:   nothing.
-- Example:   SELECT pgcursus.grant_connector_sink('shop.apply_orders');
-- Errors:    insufficient_privilege unless the caller owns the function and may create functions in its schema;
--            wrong_object_type.
-- Tables:    as set_connector_gateway().
--
-- Any administrator of the brokers can then connect the function to a topic that its owner may read. The connector has
-- the privileges of that owner.
CREATE OR REPLACE FUNCTION pgcursus.grant_connector_sink(sink regproc)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
SET debug_print_plan = off
AS $$
BEGIN
  PERFORM pgcursus_internal.set_connector_gateway('pg_proc'::regclass, sink::oid, true);
END
$$;
