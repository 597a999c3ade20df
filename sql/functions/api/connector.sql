-- Managing connectors, and granting tables and functions to them.
--
-- Problem
--   A connector moves rows from an application's table to a topic, or passes records to an application's function. An
--   administrator of the brokers configures it, but must not gain access to arbitrary tables and functions that way.
--
-- Design
--   The two decisions are separate. The owner of a table or function allows its use with grant_connector_source() or
--   grant_connector_sink(), which call set_connector_gateway(). The connector then has that owner's privileges.
--
--   An administrator calls create_connector() and the other functions that change a connector. Each passes the name of
--   its action to change_connector_as(). See docs/guides/experimental.md#connectors.
--
-- Invariants
--   * The functions that grant and revoke run with the caller's privileges, and the caller must own the table or
--     function.
--   * create_connector() and alter_connector() reject a table or function that its owner has not granted.

-- create_connector: creates a connector, which brokers start when the caller commits.
--
-- Arguments: name;
--            config  all configs, as a JSON object; see docs/guides/experimental.md#connectors.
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

-- alter_connector: replaces the configs of a connector, and restarts it if it has failed.
--
-- Arguments: name;
--            config  all configs, as a JSON object; see docs/guides/experimental.md#connectors.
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

-- pause_connector: pauses a connector.
--
-- Arguments: name.
-- Returns:   nothing.
-- Example:   SELECT pgcursus.pause_connector('events');
-- Errors:    undefined_object for an unknown connector.
-- Tables:    as change_connector().
--
-- For administrators; not granted by default. A step in progress still completes.
CREATE OR REPLACE FUNCTION pgcursus.pause_connector(name text)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET debug_print_plan = off
AS $$
BEGIN
  PERFORM pgcursus_internal.change_connector_as(pgcursus_internal.caller_ticket(), 'pause', name, NULL);
END
$$;

-- resume_connector: resumes a paused or failed connector.
--
-- Arguments: name.
-- Returns:   nothing.
-- Example:   SELECT pgcursus.resume_connector('events');
-- Errors:    undefined_object for an unknown connector.
-- Tables:    as change_connector().
--
-- For administrators; not granted by default.
CREATE OR REPLACE FUNCTION pgcursus.resume_connector(name text)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET debug_print_plan = off
AS $$
BEGIN
  PERFORM pgcursus_internal.change_connector_as(pgcursus_internal.caller_ticket(), 'resume', name, NULL);
END
$$;

-- restart_connector: restarts a failed connector and clears its error.
--
-- Arguments: name.
-- Returns:   nothing.
-- Example:   SELECT pgcursus.restart_connector('events');
-- Errors:    undefined_object for an unknown connector.
-- Tables:    as change_connector().
--
-- For administrators; not granted by default. A paused connector stays paused.
CREATE OR REPLACE FUNCTION pgcursus.restart_connector(name text)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET debug_print_plan = off
AS $$
BEGIN
  PERFORM pgcursus_internal.change_connector_as(pgcursus_internal.caller_ticket(), 'restart', name, NULL);
END
$$;

-- drop_connector: deletes a connector.
--
-- Arguments: name.
-- Returns:   nothing.
-- Example:   SELECT pgcursus.drop_connector('events');
-- Errors:    undefined_object for an unknown connector.
-- Tables:    as change_connector().
--
-- For administrators; not granted by default. The consumer group of a sink keeps its offsets.
CREATE OR REPLACE FUNCTION pgcursus.drop_connector(name text)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET debug_print_plan = off
AS $$
BEGIN
  PERFORM pgcursus_internal.change_connector_as(pgcursus_internal.caller_ticket(), 'drop', name, NULL);
END
$$;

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
