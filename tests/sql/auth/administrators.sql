-- An administrative function needs its own grant, and is audited as the role whose code calls it.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
CREATE ROLE test_app IN ROLE pgcursus_reader, pgcursus_writer;
CREATE SCHEMA app AUTHORIZATION test_app;
GRANT USAGE ON SCHEMA app TO pgcursus_owner;
SET LOCAL ROLE test_app;
CREATE TABLE app.source (id serial PRIMARY KEY);
SELECT grant_connector_source('app.source') \g /dev/null
CREATE FUNCTION app.run(_statement text) RETURNS void LANGUAGE plpgsql SECURITY DEFINER AS 'BEGIN EXECUTE _statement; END';
RESET ROLE;
SELECT pgcursus.create_topic('t', 1) \g /dev/null
UPDATE cluster_settings SET requires_authentication = true, requires_acls = true;

CREATE TEMP TABLE calls (n serial, name text, arguments text);
INSERT INTO calls (name, arguments) VALUES
  ('waive_acls', ''), ('waive_authentication', ''), ('create_topic', $$'new'$$), ('alter_topic', $$'new', 9$$),
  ('reset_offset', $$'g', 't', 0, 'earliest', create_group => true$$), ('erase', $$'new', 'k'$$), ('drop_topic', $$'new'$$),
  ('create_bucket', $$'b'$$), ('drop_bucket', $$'b'$$), ('create_object_store', $$'s'$$),
  ('set_user', format($$'u', '{}', 'SCRAM-SHA-256$4096:c2FsdA==$%1$s=:%1$s=', NULL$$, repeat('A', 43))), ('drop_user', $$'u'$$),
  ('add_acl_entry', $$'topic', 'x', 'User:u', 'read'$$), ('drop_acl_entry', $$'topic', 'x', 'User:u', 'read'$$),
  ('set_client_quota', $$'u', '', '{"producer_byte_rate": 1}'$$), ('set_quota_config', $$false, '{}'$$),
  ('create_connector', $$'c', '{"connector.class": "pgcursus.OutboxSource", "table": "app.source", "topic": "t"}'$$),
  ('alter_connector', $$'c', '{"connector.class": "pgcursus.OutboxSource", "table": "app.source", "topic": "t", "batch.size": "7"}'$$),
  ('pause_connector', $$'c'$$), ('resume_connector', $$'c'$$), ('restart_connector', $$'c'$$), ('drop_connector', $$'c'$$),
  ('set_audit_retention', $$'2 days'$$), ('set_test_database', ''), ('claim_remote_storage', ''), ('after_restore', ''),
  ('set_remote_delete_delay', $$'1 day'$$);
CREATE TEMP VIEW administrative AS
SELECT p.proname::text AS name, p.prosrc
  FROM pg_proc p
 WHERE p.pronamespace = 'pgcursus'::regnamespace AND p.prokind = 'f' AND p.provolatile = 'v'
   AND NOT has_function_privilege('test_app', p.oid, 'EXECUTE')
   AND p.proname <> 'maintain';  -- it runs as the owner, so PostgreSQL checks its grant
SELECT set_eq('SELECT name FROM calls', 'SELECT name FROM administrative', 'every_administrative_function_has_a_call');

-- The role has all other administrative functions, and a copy of this one, which calls the same internal function.
CREATE FUNCTION pg_temp.bypass(_name text, _arguments text) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA pgcursus TO test_app;
  EXECUTE format('REVOKE EXECUTE ON FUNCTION pgcursus.%I FROM test_app', _name);
  EXECUTE replace(pg_get_functiondef(('pgcursus.' || _name)::regproc), 'FUNCTION pgcursus.', 'FUNCTION app.');
  PERFORM app.run(format('SELECT app.%I(%s)', _name, _arguments));
END
$$;
SELECT throws_ok(format('SELECT pg_temp.bypass(%L, %L)', name, arguments), '42501', 'permission denied for function ' || name,
                 name || ' cannot be bypassed')
  FROM calls;

CREATE FUNCTION pg_temp.audited_as(_name text, _arguments text) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
  _before CONSTANT bigint := (SELECT max(event_id) FROM audit_events);
BEGIN
  EXECUTE format('GRANT EXECUTE ON FUNCTION pgcursus.%I TO test_app', _name);
  PERFORM app.run(format('SELECT pgcursus.%I(%s)', _name, _arguments));
  EXECUTE format('REVOKE EXECUTE ON FUNCTION pgcursus.%I FROM test_app', _name);
  RETURN (SELECT string_agg(DISTINCT principal, ' ') FROM audit_events WHERE event_id > _before);
END
$$;
SELECT is(pg_temp.audited_as(name, arguments), 'role:test_app', name || ' is audited as the role of the code')
  FROM (SELECT * FROM calls ORDER BY n) c;

-- PostgreSQL runs an index expression as the table's owner, in the session that analyzes the table.
GRANT EXECUTE ON FUNCTION pgcursus.create_topic TO test_app;
SET LOCAL ROLE test_app;
CREATE FUNCTION app.frame(n int) RETURNS int LANGUAGE sql IMMUTABLE
RETURN CASE WHEN current_setting('role') = 'none' THEN pgcursus.create_topic('framed', if_not_exists => true)::int END;
CREATE INDEX ON app.source (app.frame(id));
INSERT INTO app.source VALUES (1);
RESET ROLE;
ANALYZE app.source;
SELECT is(principal, 'role:test_app', 'an_index_expression_cannot_frame_the_session') FROM audit_events WHERE object_name = 'framed';
SELECT isnt_empty($$SELECT FROM topics WHERE topic = 'framed'$$, 'it_has_run');
SELECT * FROM finish();
ROLLBACK;
