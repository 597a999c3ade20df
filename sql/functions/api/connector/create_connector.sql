-- create_connector: creates a connector, which brokers start when the caller commits.
--
-- Arguments: name;
--            config  all configs, as a JSON object; see docs/guides/connectors.md.
-- Returns:   nothing.
-- Example:   SELECT pgcursus.create_connector('events',
--              '{"connector.class": "pgcursus.OutboxSource", "table": "shop.events", "topic": "orders"}');
-- Errors:    duplicate_object if the name is taken; invalid_parameter_value for an invalid name or config, or a
--            table or function that its owner has not granted to connectors.
-- Tables:    as change_connector().
--
-- For administrators; not granted by default.
CREATE OR REPLACE FUNCTION pgcursus.create_connector(name text, config jsonb)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET debug_print_plan = off
AS $$
BEGIN
  PERFORM pgcursus_internal.change_connector_as(pgcursus_internal.caller_ticket(), 'create', name, config);
END
$$;
