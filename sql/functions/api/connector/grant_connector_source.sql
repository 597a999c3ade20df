-- grant_connector_source: lets source connectors delete and publish the rows of a table.
--
-- Arguments: source  the table.
-- Returns:   nothing.
-- Example:   SELECT pgcursus.grant_connector_source('shop.events');
-- Errors:    insufficient_privilege unless the caller owns the table and may create functions in its schema;
--            wrong_object_type.
-- Tables:    as set_connector_gateway().
--
-- Any administrator of the brokers can then connect the table to a topic that its owner may write. The connector has
-- the privileges of that owner.
CREATE OR REPLACE FUNCTION pgcursus.grant_connector_source(source regclass)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
SET debug_print_plan = off
AS $$
BEGIN
  PERFORM pgcursus_internal.set_connector_gateway('pg_class'::regclass, source::oid, true);
END
$$;
