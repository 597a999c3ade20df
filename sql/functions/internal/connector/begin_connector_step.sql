-- begin_connector_step: checks a connector's table or function, and marks the transaction as its step.
--
-- Errors:    as find_connector_object() and check_connector_table().
-- Tables:    connector_steps, connector_slot_N (written).
--
-- From here on, sql_role() is the object's owner. If all slots are in use, the step later waits for the last one.
CREATE OR REPLACE FUNCTION pgcursus_internal.begin_connector_step(_settings pgcursus_internal.connector_settings)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _found record;
  _slot  text;
BEGIN
  PERFORM pg_advisory_xact_lock(1885823847, f.object::int) FROM find_connector_object(_settings) f;
  SELECT * INTO _found FROM find_connector_object(_settings);  -- the grant may have changed during the wait
  IF _settings.type = 'source' THEN
    PERFORM check_connector_table(_found.object, _found.role, _settings);
    -- For table_rows_statement(). The gateway has no parameter for it.
    PERFORM set_config('pgcursus.order_column', coalesce(_settings.order_column, ''), true);
  END IF;
  FOR _number IN 1 .. 16 LOOP
    _slot := format('connector_slot_%s', _number);
    EXIT WHEN pg_try_advisory_xact_lock(1885823848, _number);
  END LOOP;
  -- This also evaluates the slot's predicate, which does nothing as long as the step has no row.
  EXECUTE format('INSERT INTO %I VALUES (true) ON CONFLICT DO NOTHING', _slot);
  INSERT INTO connector_steps (xid, role, object, gateway, slot)
  VALUES (pg_current_xact_id(), _found.role, _found.object, _found.gateway, _slot);
END
$$;
