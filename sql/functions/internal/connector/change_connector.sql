-- change_connector: creates, changes or deletes a connector.
--
-- Arguments: _action  create, alter, delete, pause, resume or restart; _name;
--            _config  for create and alter: all configs.
-- Errors:    PC001 connector_not_found {connector}, connector_exists {connector}, and as check_connector().
-- Tables:    connector_definitions, lost_offsets (written).
--
-- It does not wait for a step in progress. Only resume ends a pause; alter, resume and restart end a failure.
CREATE OR REPLACE FUNCTION pgcursus_internal.change_connector(_action text, _name text, _config jsonb)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _max_connectors CONSTANT int := 100;
BEGIN
  IF _action = 'create' THEN
    PERFORM check_connector(_name, _config);
    LOCK TABLE connector_definitions IN SHARE ROW EXCLUSIVE MODE;  -- for the limit
    DELETE FROM lost_offsets l WHERE l.group_name = 'connect-' || _name;  -- those of an earlier connector
    INSERT INTO connector_definitions (name, config) VALUES (_name, _config) ON CONFLICT DO NOTHING;
    IF NOT FOUND THEN
      PERFORM raise_error('connector_exists', jsonb_build_object(
        'connector', _name, 'reason', format('connector "%s" already exists', _name)));
    ELSIF (SELECT count(*) FROM connector_definitions) > _max_connectors THEN
      PERFORM raise_error('connector_rejected', jsonb_build_object('limit', 'connectors', 'reason', format(
        'cannot create connector "%s": the limit is %s connectors', _name, _max_connectors)));
    END IF;
  ELSIF _action = 'delete' THEN
    DELETE FROM connector_definitions c WHERE c.name = _name;
  ELSE
    UPDATE connector_definitions c
       SET config = CASE _action WHEN 'alter' THEN coalesce(_config, '{}') ELSE c.config END,
           state = CASE WHEN _action = 'pause' OR (c.state = 'paused' AND _action <> 'resume') THEN 'paused' ELSE 'running' END,
           error = CASE _action WHEN 'pause' THEN c.error END,
           failure_count = 0, permanent_failure_count = 0, batch_limit = NULL,
           changed_at = clock_timestamp(), due_at = clock_timestamp(), idle_since = NULL
     WHERE c.name = _name;
  END IF;
  IF NOT FOUND THEN
    PERFORM raise_error('connector_not_found', jsonb_build_object(
      'connector', _name, 'reason', format('connector "%s" does not exist', left(_name, 200))));
  ELSIF _action = 'alter' THEN
    PERFORM check_connector(_name, _config);
  END IF;
  PERFORM notify_brokers('control', 'connectors');
  PERFORM audit(_action || '_connector', 'connector', _name, jsonb_strip_nulls(jsonb_build_object('config', _config)));
END
$$;
