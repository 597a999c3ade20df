-- connector_settings: validates a connector's configs and applies the defaults.
--
-- Arguments: _config  an object whose values are strings or numbers; docs/guides/connectors.md lists the keys.
-- Errors:    as reject_connector().
CREATE OR REPLACE FUNCTION pgcursus_internal.connector_settings(_config jsonb)
RETURNS pgcursus_internal.connector_settings
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _common CONSTANT text[] := '{connector.class,name,tasks.max,batch.size,poll.interval.ms,timeout.ms,retry.backoff.ms}'::text[];
  _class  CONSTANT text := _config ->> 'connector.class';
  _required text[];
  _optional text[] := '{}'::text[];
  _name     text;
  _settings connector_settings;
BEGIN
  IF _class = 'pgcursus.OutboxSource' THEN
    _settings.type := 'source';
    _settings.topics := ARRAY[_config ->> 'topic'];
    _required := '{table,topic}'::text[];
    _optional := '{key.column,payload.column,order.column}'::text[];
  ELSIF _class = 'pgcursus.FunctionSink' THEN
    _settings.type := 'sink';
    _settings.topics := sink_topics(_config);
    _required := '{function,topics}'::text[];
  ELSE
    PERFORM reject_connector('invalid value "%s" for connector config "connector.class": expected %s', _class,
                             'pgcursus.OutboxSource or pgcursus.FunctionSink');
  END IF;
  PERFORM reject_connector('%s requires connector config "%s"', _class, r)
     FROM unnest(_required) r WHERE coalesce(_config ->> r, '') = '';
  FOR _name IN SELECT jsonb_object_keys(_config) LOOP
    IF _name <> ALL (_common || _required || _optional) THEN
      PERFORM reject_connector('%s has no connector config "%s"', _class, left(_name, 100));
    ELSIF jsonb_typeof(_config -> _name) NOT IN ('string', 'number') OR octet_length(_config ->> _name) > 10000 THEN
      PERFORM reject_connector('connector config "%s" must be a number or a string of at most 10000 bytes', _name);
    END IF;
  END LOOP;
  PERFORM connector_number(_config, 'tasks.max', 1, 1, 999999999);  -- a maximum; a connector has one task
  _settings.object_name := _config ->> _required[1];
  _settings.key_column := _config ->> 'key.column';
  _settings.payload_column := _config ->> 'payload.column';
  _settings.order_column := _config ->> 'order.column';
  _settings.batch_size := connector_number(_config, 'batch.size', 1000, 1, 10000);
  _settings.poll_interval_ms := connector_number(_config, 'poll.interval.ms',
                                                 CASE _settings.type WHEN 'source' THEN 1000 ELSE 200 END, 10, 3600000);
  _settings.timeout_ms := connector_number(_config, 'timeout.ms', 10000, 10, 60000);
  _settings.retry_backoff_ms := connector_number(_config, 'retry.backoff.ms', 500, 0, 3600000);
  RETURN _settings;
END
$$;
