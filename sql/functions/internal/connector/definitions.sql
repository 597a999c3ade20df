-- Connectors: creating, changing and listing them, and validating their configs.
--
-- Problem
--   A connector runs in the background, where its administrator sees no error message. A mistake in its configs must
--   therefore be rejected when the connector is created or altered. An administrator must also be able to pause or
--   delete a connector whose step does not end.
--
-- Design
--   A connector is a row of connector_definitions. Brokers call change_connector() for every action, and the SQL API
--   calls it through change_connector_as(), which converts the errors to SQLSTATEs. connector_settings() validates the
--   configs and applies the defaults, both here and in every step. check_connector() also checks the table or function,
--   its grant (connector/gateway_grants.sql) and the topics. See docs/guides/experimental.md#connectors.
--
-- Invariants
--   * change_connector() stores only configs that check_connector() accepts.
--   * There are at most 100 connectors. change_connector() locks the table before it counts them.
--   * change_connector() does not take the advisory lock of a running step. It sets changed_at, by which
--     run_connector_step() notices the change and leaves the new state alone.

-- change_connector: creates, changes or deletes a connector.
--
-- Arguments: _action  create, alter, amend, delete, pause, resume or restart; _name;
--            _config  for create and alter: all configs. For amend: those that change, with null to remove one;
--            _shown   for those three: the result of connector_effects() that the user has confirmed; NULL: no bound.
-- Errors:    PC001 connector_not_found {connector}, connector_exists {connector}, and as check_connector() and check_effects_shown().
-- Tables:    connector_definitions, lost_offsets (written).
--
-- It does not wait for a step in progress, except to count the rows of that step's table. Only resume ends a pause; alter, resume and
-- restart end a failure.
CREATE OR REPLACE FUNCTION pgcursus_internal.change_connector(_action text, _name text, _config jsonb, _shown jsonb DEFAULT NULL)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _max_connectors CONSTANT int := 100;
BEGIN
  IF _shown IS NOT NULL THEN  -- before any lock for which a step may wait
    PERFORM check_effects_shown(ARRAY(SELECT e FROM connector_effects(_action, _name, _config) e), _shown);
  END IF;
  IF _action = 'amend' THEN
    _config := jsonb_strip_nulls((SELECT c.config FROM connector_definitions c WHERE c.name = _name FOR NO KEY UPDATE) || _config);
    _action := 'alter';
  END IF;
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

-- change_connector_as: implements the functions ACTION_connector() for the role that _ticket proves; see
-- authorize_administrator().
--
-- Errors:    undefined_object, duplicate_object, invalid_parameter_value.
-- Tables:    as change_connector().
CREATE OR REPLACE FUNCTION pgcursus_internal.change_connector_as(_ticket text, _action text, _name text, _config jsonb)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _detail pg_catalog.text;
BEGIN
  PERFORM authorize_administrator(_ticket, format('pgcursus.%I', _action || '_connector')::regproc);
  PERFORM change_connector(replace(_action, 'drop', 'delete'), _name, _config);
EXCEPTION WHEN SQLSTATE 'PC001' THEN
  GET STACKED DIAGNOSTICS _detail = PG_EXCEPTION_DETAIL;
  RAISE EXCEPTION USING MESSAGE = _detail::jsonb ->> 'reason',
    ERRCODE = CASE SQLERRM WHEN 'connector_not_found' THEN 'undefined_object'
                           WHEN 'connector_exists' THEN 'duplicate_object' ELSE 'invalid_parameter_value' END;
END
$$;

-- list_connectors: one connector, or all if _name is NULL, ordered by name.
--
-- Returns:   columns of the view connectors, with the configs as two parallel arrays.
-- Errors:    PC001 connector_not_found {connector}.
-- Tables:    connector_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.list_connectors(_name text)
RETURNS TABLE (name text, type text, state text, error text, broker text,
               config_names text[], config_values text[], records bigint, skipped bigint, failures int,
               last_step_at timestamptz)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  RETURN QUERY
  SELECT c.name, c.type, c.state, c.error, c.broker, f.names, f.texts, c.records, c.skipped, c.failures, c.last_step_at
    FROM connectors c
   CROSS JOIN LATERAL (SELECT array_agg(e.key ORDER BY e.key COLLATE "C") AS names, array_agg(e.value ORDER BY e.key COLLATE "C") AS texts
                         FROM jsonb_each_text(c.config) e) f
   WHERE _name IS NULL OR c.name = _name
   ORDER BY c.name COLLATE "C";
  IF NOT FOUND AND _name IS NOT NULL THEN
    PERFORM raise_error('connector_not_found', jsonb_build_object(
      'connector', _name, 'reason', format('connector "%s" does not exist', left(_name, 200))));
  END IF;
END
$$;

-- connector_settings: validates a connector's configs and applies the defaults.
--
-- Arguments: _config  an object whose values are strings or numbers; docs/guides/experimental.md#connectors lists the keys.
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

-- reject_connector: rejects a connector's name or configs.
--
-- Errors:    PC001 connector_rejected {reason}.
CREATE OR REPLACE FUNCTION pgcursus_internal.reject_connector(_format text, VARIADIC _arguments text[])
RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  PERFORM raise_error('connector_rejected', jsonb_build_object('reason', format(_format, VARIADIC _arguments)));
END
$$;

-- check_connector: validates a new or changed connector against its table or function and its topics.
--
-- Errors:    as reject_connector().
-- Tables:    topic_definitions, acl_entries, system catalogs (read).
--
-- Every step checks the privileges again.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_connector(_name text, _config jsonb)
RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _settings CONSTANT connector_settings := connector_settings(_config);
  _found    record;
BEGIN
  IF _name IS NULL OR _name !~ '^[A-Za-z0-9._-]{1,200}$' THEN
    PERFORM reject_connector('invalid connector name "%s": use 1 to 200 letters, digits, ".", "_" and "-"', left(_name, 200));
  ELSIF _config ->> 'name' <> _name THEN
    PERFORM reject_connector('connector config "name" is "%s", but the connector is "%s"', _config ->> 'name', _name);
  END IF;
  SELECT * INTO _found FROM find_connector_object(_settings);
  IF _settings.type = 'source' THEN
    PERFORM check_connector_table(_found.object, _found.role, _settings);
    IF _settings.order_column IS NULL AND NOT has_increasing_key(_found.object) THEN
      PERFORM reject_connector('table "%s" requires connector config "order.column", because its primary key does not start'
                               ' with an increasing serial or identity column', _settings.object_name);
    END IF;
    PERFORM publishable_topic(caller_with_roles(ARRAY[_found.role]), _settings.topics[1], NULL);
  ELSE
    PERFORM topic_with_partition(t, NULL) FROM unnest(_settings.topics) t;
  END IF;
EXCEPTION WHEN undefined_object OR insufficient_privilege OR feature_not_supported OR object_not_in_prerequisite_state
            OR wrong_object_type THEN
  PERFORM reject_connector('%s', SQLERRM);
END
$$;

-- has_increasing_key (private): tests whether a table's primary key starts with a number that increases with each INSERT.
--
-- Tables:    system catalogs (read).
--
-- That is a serial or identity column. A sequence with a cache gives each session its own range of numbers.
CREATE OR REPLACE FUNCTION pgcursus_internal.has_increasing_key(_table oid)
RETURNS boolean
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
SET quote_all_identifiers = off
AS $$
  SELECT EXISTS (
    SELECT
      FROM pg_index i
      JOIN pg_attribute a ON (a.attrelid, a.attnum) = (i.indrelid, i.indkey[0])
      JOIN pg_type t ON t.oid = a.atttypid AND t.typcategory = 'N'
      LEFT JOIN pg_attrdef e ON (e.adrelid, e.adnum) = (a.attrelid, a.attnum)
      LEFT JOIN pg_depend d ON (d.refclassid, d.refobjid, d.refobjsubid) = ('pg_class'::regclass, a.attrelid, a.attnum)
                           AND d.classid = 'pg_class'::regclass AND d.deptype = 'i'
      JOIN pg_sequence s ON s.seqrelid = d.objid
                         OR pg_get_expr(e.adbin, e.adrelid) = format('nextval(%L::regclass)', s.seqrelid::regclass)
     WHERE i.indrelid = _table AND i.indisprimary AND s.seqincrement > 0 AND s.seqcache = 1)
$$;

-- connector_number (private): the value of a connector's integer config, or _default if it is not set.
--
-- Errors:    as reject_connector().
CREATE OR REPLACE FUNCTION pgcursus_internal.connector_number(_config jsonb, _name text, _default int, _min int, _max int)
RETURNS int
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _value CONSTANT text := coalesce(_config ->> _name, _default::text);
BEGIN
  IF _value !~ '^[0-9]{1,9}$' OR substring(_value, '^[0-9]{1,9}$')::int NOT BETWEEN _min AND _max THEN
    PERFORM reject_connector('invalid value "%s" for connector config "%s": expected an integer from %s to %s',
                             _value, _name, _min::text, _max::text);
  END IF;
  RETURN _value::int;
END
$$;
