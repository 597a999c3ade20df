-- alter_connector: replaces the configs of a connector, and restarts it if it has failed.
--
-- Arguments: name;
--            config  all configs, as a JSON object; see docs/guides/connectors.md.
-- Returns:   nothing.
-- Example:   SELECT pgcursus.alter_connector('events',
--              '{"connector.class": "pgcursus.OutboxSource", "table": "shop.events", "topic": "orders", "batch.size": 50}');
-- Errors:    undefined_object for an unknown connector; invalid_parameter_value for an invalid name or config, or a
--            table or function that its owner has not granted to connectors.
-- Tables:    as change_connector().
--
-- For administrators; not granted by default.
CREATE OR REPLACE FUNCTION pgcursus.alter_connector(name text, config jsonb)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET debug_print_plan = off
AS $$
BEGIN
  PERFORM pgcursus_internal.change_connector_as(pgcursus_internal.caller_ticket(), 'alter', name, config);
END
$$;
