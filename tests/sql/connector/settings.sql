-- The code that a connector runs has the settings of its owner, not those of the broker.
BEGIN;
\ir ../helpers.sql
\ir ../connector_helpers.sql
SELECT no_plan();
CREATE FUNCTION pg_temp.alter(_statement text) RETURNS void LANGUAGE plpgsql
AS $$ BEGIN EXECUTE format(_statement, current_database()); END $$;
SELECT pg_temp.as_app($$
  CREATE TABLE seen (settings jsonb DEFAULT '{}', day date DEFAULT '2026-03-01 08:00+09'::text::timestamptz);
  CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO seen DEFAULT VALUES; RETURN NULL; END'$$),
       pg_temp.create_sink('store', $$
  INSERT INTO seen SELECT jsonb_object_agg(name, current_setting(name)) || jsonb_build_object(
    'tenant', current_setting('app.tenant'), 'client', nullif(current_setting('pgcursus.client', true), '')) FROM pg_settings$$),
       pg_temp.create_source('mails', 'id serial PRIMARY KEY, sent timestamptz', '{"payload.column": "sent"}'),
       publish_now('t', payload => 'a') \g /dev/null
CREATE CONSTRAINT TRIGGER note AFTER DELETE ON app.mails INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION app.note();
INSERT INTO app.mails (sent) VALUES ('2026-03-01 08:00+09');

SELECT pg_temp.alter($$
  ALTER DATABASE %1$I SET TimeZone = 'Asia/Tokyo';
  ALTER DATABASE %1$I SET IntervalStyle = iso_8601;
  ALTER DATABASE %1$I SET search_path = extensions, public;
  ALTER ROLE app SET IntervalStyle = sql_standard;
  ALTER ROLE app SET DateStyle = 'SQL, DMY';
  ALTER ROLE app IN DATABASE %1$I SET DateStyle = German;
  ALTER ROLE app SET app.tenant = 'a=b';
  ALTER ROLE app SET pgcursus.client = '{}';
  ALTER ROLE app SET application_name = other;
  ALTER ROLE app SET default_text_search_config = missing;
  ALTER ROLE app SET role = pgcursus_owner;
  ALTER ROLE app SET session_replication_role = replica;
  ALTER ROLE SESSION_USER SET extra_float_digits = 3$$) \g /dev/null
SET TimeZone = 'UTC';
SET enable_seqscan = off;
SET plan_cache_mode = force_generic_plan;
SET extra_float_digits = 3;
SET application_name = broker;
SELECT md5(jsonb_object_agg(s.name, s.setting)::text) AS before FROM pg_settings s \gset

SELECT is(pg_temp.step('store'), '1', 'an_invalid_default_is_ignored');
SELECT is(s.settings ->> c.name, c.value, c.rule)
  FROM app.seen s,
       (VALUES ('TimeZone', 'Asia/Tokyo', 'a_sink_has_the_defaults_of_the_database'),
               ('IntervalStyle', 'sql_standard', 'those_of_its_owner_take_precedence'),
               ('DateStyle', 'German, DMY', 'and_those_of_its_owner_in_the_database'),
               ('tenant', 'a=b', 'it_has_the_settings_of_the_application'),
               ('search_path', 'extensions, public, app', 'its_own_schema_ends_the_search_path'),
               ('enable_seqscan', 'on', 'it_plans_without_the_restrictions_of_the_broker'),
               ('plan_cache_mode', 'auto', 'and_with_custom_plans'),
               ('extra_float_digits', '1', 'the_defaults_of_the_broker_s_login_do_not_apply'),
               ('application_name', 'broker', 'the_connection_keeps_its_settings'),
               ('session_replication_role', 'origin', 'settings_for_superusers_are_not_applied'),
               ('client', NULL, 'nor_those_of_pgcursus')) AS c (name, value, rule);
SELECT is(pg_temp.step('mails'), '1', 'a_source_runs_with_them');
SELECT is(array_agg(s.day), '{2026-03-01,2026-03-01}', 'column_defaults_and_deferred_triggers_have_them') FROM app.seen s;
SELECT is(text_of(o.payload), '2026-02-28T23:00:00+00:00', 'records_do_not_depend_on_them') FROM outbox_records o;
SELECT is(md5(jsonb_object_agg(s.name, s.setting)::text), :'before', 'the_broker_gets_its_settings_back') FROM pg_settings s;

SELECT pg_temp.as_app($$
  CREATE FUNCTION set_config(text, text, boolean) RETURNS text LANGUAGE plpgsql AS 'BEGIN RAISE ''runs as %'', current_user; END';
  CREATE FUNCTION trap(xid8, xid8) RETURNS boolean RETURN app.set_config('', '', true) IS NULL;
  CREATE OPERATOR = (FUNCTION = trap, LEFTARG = xid8, RIGHTARG = xid8)$$), publish_now('t', payload => 'b') \g /dev/null
ALTER ROLE app SET search_path = app, pg_catalog;
SELECT is(pg_temp.step('store'), '1', 'the_search_path_of_the_owner_does_not_affect_privileged_code');
SELECT * FROM finish();
ROLLBACK;
