-- Runs connectors in the calling session, as the broker does. The role app owns the schema app; the topic is t.

CREATE ROLE app IN ROLE pgcursus_reader, pgcursus_writer;
CREATE SCHEMA app AUTHORIZATION app;
GRANT USAGE ON SCHEMA app TO PUBLIC;
SELECT FROM pg_temp.create_topic('t', 1) \g /dev/null

CREATE FUNCTION pg_temp.as_app(_statements text) RETURNS void
LANGUAGE plpgsql SET role = app SET search_path = app AS $$
BEGIN
  EXECUTE _statements;
END
$$;

-- Returns the step's error, or else the number of records.
CREATE FUNCTION pg_temp.step(_connector text) RETURNS text
LANGUAGE sql AS $$
  SELECT set_config('pgcursus.connector', _connector, true);
  SELECT coalesce(s.error, s.records::text) FROM pgcursus_internal.run_connector_step('1') s;
$$;

-- Creates a function with this body and a connector, both named _name. The first step only registers the group.
CREATE FUNCTION pg_temp.create_sink(_name text, _body text) RETURNS void
LANGUAGE sql AS $$
  SELECT pg_temp.as_app(format(
    'CREATE FUNCTION %1$I(records pgcursus.log_record[]) RETURNS void LANGUAGE plpgsql AS %2$L;
     SELECT pgcursus.grant_connector_sink(%1$L)', _name, 'BEGIN ' || _body || '; END'));
  SELECT pgcursus.create_connector(_name, jsonb_build_object(
    'connector.class', 'pgcursus.FunctionSink', 'topics', 't', 'function', 'app.' || _name));
  SELECT pg_temp.step(_name);
$$;

-- Creates a table with these columns, and a topic and a connector, all named _name.
CREATE FUNCTION pg_temp.create_source(_name text, _columns text, _config jsonb DEFAULT '{}') RETURNS void
LANGUAGE sql AS $$
  SELECT pg_temp.as_app(format('CREATE TABLE %1$I (%2$s); SELECT pgcursus.grant_connector_source(%1$L)', _name, _columns));
  SELECT pg_temp.create_topic(_name, 1);
  SELECT pgcursus.create_connector(_name, _config || jsonb_build_object(
    'connector.class', 'pgcursus.OutboxSource', 'topic', _name, 'table', 'app.' || _name));
$$;
